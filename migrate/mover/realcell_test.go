package mover

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/replica"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// realCells holds production cells, whose logs are in memory.
type realCells map[cell.ID]*cellnode.Node

func (c realCells) Lanes(id cell.ID) rpc.LaneServiceClient { return c[id].Lanes() }

// workerKey marks the context of a platform worker. Any other caller is acme's application.
type workerKey struct{}

func callerOf(ctx context.Context) (cell.Caller, bool) {
	if ctx.Value(workerKey{}) != nil {
		return cell.Caller{Key: "key_work", Permissions: []cell.Permission{cell.PermissionWork}}, true
	}
	return cell.Caller{
		Key: "key_acme", Tenant: "acme", Permissions: []cell.Permission{cell.PermissionSubmit},
	}, true
}

func startRealCell(t *testing.T, id cell.ID) *cellnode.Node {
	t.Helper()
	cfg := cellserver.DefaultConfig(string(id))
	cfg.Caller, cfg.Logger = callerOf, slog.New(slog.DiscardHandler)
	cfg.NotApplied = func(error) bool { return false }
	node, err := cellnode.New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	log := make(memoryLog, 1)
	go func() {
		var index uint64
		for entry := range log {
			index++
			node.Apply(index, entry.data)
			close(entry.done)
		}
	}()
	t.Cleanup(func() {
		node.Close()
		close(log)
	})

	if err := node.Lead(log); err != nil {
		t.Fatal(err)
	}
	return node
}

// memoryLog is a log that never fails.
type memoryLog chan memoryEntry

func (l memoryLog) Propose(data []byte) replica.Proposal {
	entry := memoryEntry{data: data, done: make(chan struct{})}
	l <- entry
	return entry
}

func (memoryLog) Position() (index, snapshot uint64, bytes int64) { return 0, 0, 0 }
func (memoryLog) RoundTrip() time.Duration                        { return 0 }
func (memoryLog) Verify(context.Context) error                    { return nil }

type memoryEntry struct {
	data []byte
	done chan struct{}
}

func (e memoryEntry) Done() <-chan struct{} { return e.done }

func (e memoryEntry) Wait(context.Context) (any, uint64, error) {
	<-e.done
	return nil, 0, nil
}
