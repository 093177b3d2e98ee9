package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/controlserver"
	controlstate "github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// stored is the content of a log's directory: an optional snapshot and the later entries.
type stored struct {
	snapshot []byte
	entries  []entry
}

type entry struct {
	index uint64
	data  []byte
}

// Apply implements consensus.StateMachine. Like the other methods, it only collects the stored
// data.
func (s *stored) Apply(index uint64, data []byte) any {
	s.entries = append(s.entries, entry{index, bytes.Clone(data)})
	return nil
}

func (s *stored) Restore(r io.Reader) error {
	snapshot, err := io.ReadAll(r)
	s.snapshot, s.entries = snapshot, nil
	return err
}

func (s *stored) Snapshot() (consensus.Snapshot, error) {
	return nil, consensus.ErrNothingNew
}

// readLog opens the directory of a log that has one voter, as its owner does.
func readLog(t *testing.T, dir, id string) *stored {
	t.Helper()
	s := &stored{}
	cfg := consensus.DefaultConfig(dir, id)
	cfg.Logger = slog.New(slog.DiscardHandler)
	g, err := consensus.Open(cfg, s)
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Ready(t.Context()); err != nil {
		t.Error(err)
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
	return s
}

// loadInto loads the stored data into a state machine.
func (s *stored) loadInto(t *testing.T, m interface {
	Apply(index uint64, data []byte) any
	Restore(r io.Reader) error
},
) {
	t.Helper()
	if s.snapshot != nil {
		if err := m.Restore(bytes.NewReader(s.snapshot)); err != nil {
			t.Fatal(err)
		}
	}
	for _, e := range s.entries {
		m.Apply(e.index, e.data)
	}
}

// memoryLog is a log that stores no entries.
type memoryLog struct {
	server *cellnode.Node
	index  uint64
}

type applied chan struct{}

func (a applied) Done() <-chan struct{} { return a }

func (a applied) Wait(context.Context) (result any, index uint64, err error) {
	<-a
	return nil, 0, nil
}

func (l *memoryLog) Propose(data []byte) replica.Proposal {
	l.index++
	done := make(applied)
	go func(index uint64) {
		defer close(done)
		l.server.Apply(index, data)
	}(l.index)
	return done
}

func (l *memoryLog) Position() (index, snapshot uint64, size int64) { return l.index, 0, 0 }

func (*memoryLog) RoundTrip() time.Duration       { return 0 }
func (l *memoryLog) Verify(context.Context) error { return nil }

// noLog is the control plane's log for a read-only server.
type noLog struct{}

func (noLog) Propose(context.Context, []byte) (any, error) { return nil, consensus.ErrNotApplied }

// noCells is the control plane's dialer when no cells are running.
type noCells struct{ controlserver.Dialer }

// opened is a fixture served by the current code.
type opened struct {
	t       *testing.T
	keys    map[string]string
	control http.Handler
	cells   map[string]http.Handler
}

func open(t *testing.T, keys map[string]string, control *stored, cells map[string]*stored) *opened {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	machine := controlserver.NewMachine()
	control.loadInto(t, machine)
	server, err := controlserver.New(controlserver.Config{
		Log: quiet, Name: "control-1", ClusterID: "compat", Caller: gateway.CallerFrom,
		Dialer: noCells{},
	}, noLog{}, machine)
	if err != nil {
		t.Fatal(err)
	}
	options := gateway.HandlerOptions()
	o := &opened{t: t, keys: keys, cells: map[string]http.Handler{}}
	serve := func(mounts ...gateway.Mount) http.Handler {
		gw, err := gateway.New(gateway.DefaultConfig(), server)
		if err != nil {
			t.Fatal(err)
		}
		mux, err := gateway.Mux(nil, mounts...)
		if err != nil {
			t.Fatal(err)
		}
		return gw.Handler(mux)
	}
	o.control = serve(
		gateway.Mounted(fairleadv1connect.NewOrganizationServiceHandler(server.Organizations(),
			options...)),
		gateway.Mounted(fairleadv1connect.NewTenantServiceHandler(server.Tenants(), options...)),
		gateway.Mounted(fairleadv1connect.NewKeyServiceHandler(server.Keys(), options...)),
		gateway.Mounted(fairleadv1connect.NewPlacementServiceHandler(server.Placement(),
			options...)),
		gateway.Mounted(fairleadv1connect.NewMigrationServiceHandler(server.Migrations(),
			options...)),
		gateway.Mounted(fairleadv1connect.NewAuditServiceHandler(server.Audit(), options...)),
	)
	for name, log := range cells { // order-free: each is on its own
		cfg := cellserver.DefaultConfig(name)
		cfg.Caller, cfg.Logger = gateway.CallerFrom, quiet
		c, err := cellnode.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		log.loadInto(t, c)
		if err := c.Lead(&memoryLog{server: c, index: 1 << 40}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		o.cells[name] = serve(
			gateway.Mounted(fairleadv1connect.NewJobServiceHandler(c.Jobs(), options...)),
			gateway.Mounted(fairleadv1connect.NewWorkerServiceHandler(c.Workers(), options...)),
		)
	}
	return o
}

func (o *opened) call(key, cellName, call string, body []byte) (int, []byte) {
	o.t.Helper()
	handler := o.control
	if cellName != "" {
		handler = o.cells[cellName]
	}
	req := httptest.NewRequestWithContext(o.t.Context(), http.MethodPost, "/fairlead.v1."+call,
		bytes.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+o.keys[key])
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, req)
	return w.Code, w.Body.Bytes()
}

// compare repeats the recorded calls and compares the responses.
func (o *opened) compare(asked []recordedCall) {
	o.t.Helper()
	for _, q := range asked {
		status, text := o.call(q.Key, q.Cell, q.Call, q.Body)
		var want, got any
		if err := json.Unmarshal(q.Answer, &want); err != nil {
			o.t.Fatal(err)
		}
		if err := json.Unmarshal(text, &got); err != nil {
			o.t.Errorf("%s: %d %s", q.Call, status, text)
			continue
		}
		if status != http.StatusOK && q.Status != http.StatusOK { // error messages may change
			was, _ := want.(object)
			want = object{"code": was["code"]}
		}
		found := differences("", want, got)
		if status != q.Status {
			found = append(found, fmt.Sprintf("status %d, was %d", status, q.Status))
		}
		if len(found) > 0 {
			slices.Sort(found)
			o.t.Errorf("%s %s with the key %q:\n  %s", q.Call, q.Body, q.Key,
				strings.Join(slices.Compact(found), "\n  "))
		}
	}
}

// work runs a job that waits in a cell.
func (o *opened) work(cellName, operation string) {
	o.t.Helper()
	call := func(call string, body object) object {
		o.t.Helper()
		text, err := json.Marshal(body)
		if err != nil {
			o.t.Fatal(err)
		}
		status, text := o.call("worker", cellName, call, text)
		var answer object
		if err := json.Unmarshal(text, &answer); err != nil || status != http.StatusOK {
			o.t.Fatalf("%s: %d %s", call, status, text)
		}
		return answer
	}
	leases, _ := call("WorkerService/Lease",
		object{"operations": []string{operation}, "slots": 1, "maxJobs": 1})["leases"].([]any)
	if len(leases) != 1 {
		o.t.Fatalf("%d jobs of %s are leased", len(leases), operation)
	}
	lease, _ := leases[0].(object)
	results, _ := call("WorkerService/Report", object{"outcomes": []any{
		object{"jobId": lease["jobId"], "token": lease["token"], "success": object{}},
	}})["results"].([]any)
	if result, _ := results[0].(object); result["state"] != "JOB_STATE_SUCCEEDED" {
		o.t.Errorf("the job is %v", result)
	}
}

// TestDevOpens opens the state directory of a released fairlead dev, at the time at which it was
// recorded.
func TestDevOpens(t *testing.T) { eachRelease(t, devOpens) }

func devOpens(t *testing.T, release string) {
	dir, rec := unpack(t, release, "dev"), readRecording(t, release, "dev")
	control := readLog(t, filepath.Join(dir, "control"), "control-1")
	cells := map[string]*stored{"cell-1": readLog(t, filepath.Join(dir, "cell-1"), "cell-1-1")}
	if cells["cell-1"].snapshot == nil || len(cells["cell-1"].entries) == 0 {
		t.Fatalf("the fixture has no log behind a snapshot: %d bytes, %d entries",
			len(cells["cell-1"].snapshot), len(cells["cell-1"].entries))
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(rec.Taken))
		o := open(t, rec.Keys, control, cells)
		o.compare(rec.Asked)
		o.work("cell-1", "waiting")
	})
}

// TestDevStarts starts today's fairlead dev on the state directory of a released one.
func TestDevStarts(t *testing.T) { eachRelease(t, devStarts) }

func devStarts(t *testing.T, release string) {
	dir, rec := unpack(t, release, "dev"), readRecording(t, release, "dev")
	cfg := agent.DefaultConfig(dir, "127.0.0.1:0")
	cfg.Logger = slog.New(slog.DiscardHandler)
	a, err := agent.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	u := newUser(t, a.Addr(), "", nil)
	u.rec.Keys = rec.Keys // the API keys that the directory contains
	u.submit("acme", "new", nil)
	u.finish("new", object{"success": object{}})
	u.finish("waiting", object{"success": object{}})
	if status, answer := u.call("revoked", "TenantService/ListTenants",
		object{}); status != http.StatusUnauthorized {
		t.Errorf("a revoked API key got %d %s", status, answer)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
}

// TestClusterOpens opens the logs of a released cluster's control and cells: one tenant was moved,
// and another is being moved.
func TestClusterOpens(t *testing.T) { eachRelease(t, clusterOpens) }

func clusterOpens(t *testing.T, release string) {
	dir, rec := unpack(t, release, "cluster"), readRecording(t, release, "cluster")
	control := readLog(t, filepath.Join(dir, "control-1", "control"), "control-1")
	cells := map[string]*stored{
		"cell-a": readLog(t, filepath.Join(dir, "cell-a-1", "cell"), "cell-a-1"),
		"cell-b": readLog(t, filepath.Join(dir, "cell-b-1", "cell"), "cell-b-1"),
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(rec.Taken))
		open(t, rec.Keys, control, cells).compare(rec.Asked)
		for _, name := range []string{"control", "cell-a", "cell-b"} {
			checkSaved(t, filepath.Join(dir, "saved", name+".snap"), name == "control")
		}
	})
}

// checkSaved reads a file from the released fairlead cluster snapshot save.
func checkSaved(t *testing.T, file string, control bool) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var state bytes.Buffer
	if _, err := consensus.ReadSaved(&state, f); err != nil {
		t.Fatal(err)
	}
	if control {
		_, err = controlstate.Restore(&state)
	} else {
		_, err = engine.Restore(engine.DefaultLimits(), &state)
	}
	if err != nil {
		t.Errorf("%s: %v", filepath.Base(file), err)
	}
}
