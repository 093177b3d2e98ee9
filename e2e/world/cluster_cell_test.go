package world

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/recorder"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/mounts"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// bootCell wires a cell as cmd/fairlead/agent does.
func bootCell(p *process) (http.Handler, error) {
	w := p.world
	shared, machine, err := openLog(p, func() cellMachine {
		cfg := cellConfig(p)
		dir := p.openRecorderLocked(&cfg)
		return cellMachine{must(cellnode.New(cfg)), cfg.Recorder, dir}
	})
	if err != nil {
		return nil, err
	}
	s, log := machine.Node, &cellLog{memoryLog: shared}
	log.committed = func(index uint64, data []byte) {
		if !w.defaults {
			w.model.applyCellEntry(p.peer.Name, index, data)
		}
	}
	if err := s.Lead(log); err != nil {
		return nil, err
	}
	p.onExit(func() {
		if !p.demoted.Load() {
			s.Close()
		}
	})
	p.register(pb.AgentRole_AGENT_ROLE_CELL, s.Close)
	rates, o := newRates(s.Terms), gateway.HandlerOptions()
	rates.AskAboutKeys(s.RefusesKey)
	calls := gateway.NewServices(s.Jobs(), s.Workers(),
		must(gateway.NewDecoder(gateway.DecoderConfig{})), nil)
	services := append(mounts.ClusterCell(s),
		gateway.Mounted(rpc.NewPurgeServiceHandler(log, o...)),
		gateway.Mounted(rpc.NewReplicaServiceHandler(&cellReplica{
			log: log, server: s, recorder: machine.recorder, electing: make(chan struct{}, 1),
		}, o...)),
	)
	return p.agentEndpoint(s.Leading, rates, countedCalls{calls}, services...)
}

func cellConfig(p *process) cellserver.Config {
	w := p.world
	cfg := cellserver.DefaultConfig(p.peer.Cell)
	cfg.Logger, cfg.MasterKeys = w.logger(p.peer.Name), w.masterKeys.forCells()
	cfg.Caller, cfg.Refused = gateway.CallerFrom, gateway.RefusedFrom
	cfg.NotApplied = func(err error) bool { return errors.Is(err, consensus.ErrNotApplied) }
	cfg.Interrupted = consensus.Interrupted
	cfg.Leader.Level, cfg.Leader.Limits = command.FeatureLevelMax(), w.cellLimits()
	cfg.Leader.RetryHold = jobTimeMax
	if w.exempt != "" {
		cfg.Leader.Sched.Exempt = []cell.Operation{cell.Operation(w.exempt)}
	}
	if w.batchShares != nil {
		batch := w.batchShares[slices.Index(w.cellNames(), p.peer.Cell)]
		classes := &cfg.Leader.Sched.Bulkheads
		classes[0].NominalParts, classes[1].NominalParts = 1000-batch, batch
	}
	if w.has(tinyObjects) {
		cfg.Leader.Links.BatchesMax, cfg.Leader.Links.CallbacksWaitingMax = 2, 3
		cfg.Leader.SidelineJobsMax, cfg.Leader.GrantsPerEntryMax = 2, 1
	}
	post := &cfg.Links.Post
	post.Guard.Allow = []netip.Prefix{netip.PrefixFrom(webhookAddress, 32)}
	post.Resolve = func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{webhookAddress}, nil
	}
	post.Dial = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		w.tasks.Go(func() { receiveWebhook(server) })
		return client, nil
	}
	return cfg
}

// cellLimits returns limits that are small enough for a run's few jobs to reach.
func (w *world) cellLimits() engine.Limits {
	l := engine.DefaultLimits()
	l.LiveBytesMax, l.KeyRecordsMax = engine.Unlimited, engine.Unlimited
	l.FinishedBytesMax, l.FinishedCellBytesMax = engine.Unlimited, engine.Unlimited
	l.MemoryBytesMax, l.DiskBytesMax = 1<<30, 4<<30
	if w.diskBytes > 0 {
		l.DiskBytesMax = w.diskBytes
	}
	if w.has(tinyAllowances) {
		l.MemoryBytesMax, l.DiskBytesMax = 96<<10, 64<<10
	}
	if w.has(tinyBacklog) {
		l.LiveJobsMax, l.TimersPerEntryMax = 200, 2
	}
	if w.has(tinyResults) {
		l.FinishedBytesMax, l.FinishedJobsMax = 4<<10, 8
	}
	if w.has(tinyCellResults) {
		l.FinishedCellBytesMax = 6 << 10
	}
	return l
}

// webhookAddress is a documentation address. It is never dialed: connections are in-memory pipes.
var webhookAddress = netip.MustParseAddr("192.0.2.1")

// receiveWebhook answers one post. The path /down always fails.
func receiveWebhook(conn net.Conn) {
	defer conn.Close()
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // the sender notices a broken connection
	resp := http.Response{StatusCode: http.StatusOK, ProtoMajor: 1, ProtoMinor: 1, Close: true}
	if r.URL.Path == "/down" {
		resp.StatusCode = http.StatusServiceUnavailable
	}
	_ = resp.Write(conn) // likewise
}

// cellMachine adapts a cell to consensus.StateMachine.
type cellMachine struct {
	*cellnode.Node
	recorder  *recorder.Recorder // nil without the feature costRecords
	recordDir string
}

func (m cellMachine) Snapshot() (consensus.Snapshot, error) { return m.Node.Snapshot() }

func (m cellMachine) hash() (sum [32]byte) {
	m.View(func(v replica.View) { sum = v.State.Hash() })
	return sum
}

// cellReplica implements ReplicaService for a cell with a single voter.
type cellReplica struct {
	rpc.UnimplementedReplicaServiceHandler
	log      *cellLog
	server   *cellnode.Node
	recorder *recorder.Recorder
	electing chan struct{} // a lock
}

func (r *cellReplica) OpenLog(context.Context, *pb.OpenLogRequest) (*pb.OpenLogResponse, error) {
	return &pb.OpenLogResponse{}, nil
}

func (r *cellReplica) GetLog(context.Context, *pb.GetLogRequest) (*pb.GetLogResponse, error) {
	name := r.log.peer.Name
	return &pb.GetLogResponse{
		Open: true, Name: name, Leader: name, Leads: true, Term: r.log.disk.term.Load(),
		Peers: []*pb.Peer{{Name: name, Voter: true, Leader: true}},
	}, nil
}

func (r *cellReplica) ChangePeer(
	context.Context, *pb.ChangePeerRequest,
) (*pb.ChangePeerResponse, error) {
	return nil, connect.NewError(connect.CodeFailedPrecondition, consensus.ErrQuorum)
}

// Lead holds an election, which a follower wins if there is one. Unlike a crash, it keeps the old
// leader's memory.
func (r *cellReplica) Lead(context.Context, *pb.LeadRequest) (*pb.LeadResponse, error) {
	r.electing <- struct{}{}
	defer func() { <-r.electing }()
	if r.log.alive.Err() != nil {
		return nil, errNotLeader
	}
	r.server.Follow()
	if r.log.world.has(followers) {
		r.log.handOver()
		return &pb.LeadResponse{}, nil
	}
	r.log.disk.term.Add(1)
	if err := r.server.Lead(r.log); err != nil && r.log.alive.Err() == nil {
		r.log.world.fail("agents start", "%s cannot lead again: %v", r.log.peer.Name, err)
	}
	return &pb.LeadResponse{}, nil
}

func (r *cellReplica) Save(
	ctx context.Context, _ *pb.SaveRequest, stream *connect.ServerStream[pb.SaveResponse],
) error {
	var file bytes.Buffer
	if err := r.log.Save(ctx, &file); err != nil {
		return connect.NewError(connect.CodeUnavailable, err)
	}
	return stream.Send(&pb.SaveResponse{Data: file.Bytes()})
}
