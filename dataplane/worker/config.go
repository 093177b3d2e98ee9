package worker

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The defaults and bounds of [Config].
const (
	PrefetchDefault      = 2
	PrefetchTimeDefault  = 2 * time.Millisecond
	PrefetchTimeMin      = time.Millisecond
	PrefetchTimeMax      = time.Second
	LeaseDurationDefault = 30 * time.Second
	LeaseDurationMin     = 5 * time.Second
	LeaseDurationMax     = time.Hour
	PollWaitDefault      = 20 * time.Second
	PollWaitMax          = 60 * time.Second
	DrainTimeoutDefault  = 30 * time.Second
	StopGraceDefault     = 10 * time.Second
	TimeoutGraceDefault  = 10 * time.Second

	// ReportsInFlightDefault applies over a stream, where a call costs little.
	ReportsInFlightDefault = 4
	// ReportsInFlightMax is the number of recent Reports whose responses the cell can replay.
	ReportsInFlightMax = 8

	// SlotsMax limits both slots and prefetch, because the cell tracks every job that they hold.
	SlotsMax = 1_000
)

// Service is the part of the cell that a worker calls: the generated client, or a cell in the same
// process.
type Service interface {
	Lease(ctx context.Context, req *pb.LeaseRequest) (*pb.LeaseResponse, error)
	Report(ctx context.Context, req *pb.ReportRequest) (*pb.ReportResponse, error)
}

// Config configures a [Worker]. Only Client or Service is required; a zero value selects a field's
// default.
type Config struct {
	// Client says how to reach the server; see [client.Config]. Its Addr is required unless Service
	// is set.
	Client client.Config
	// ChildToken is the API key with which [Task.WaitFor] submits children and [Waited.Jobs] reads
	// them. It needs the scopes submit and read, and defaults to Client.Token.
	ChildToken client.Token
	// Service, if set, is used instead of the server named in Client. See [Connect].
	Service Service
	// Name is a display name of at most 128 bytes. It defaults to the host name.
	Name string
	// Cell pins a platform worker to one cell. It defaults to Client.Cell. A worker without Cell,
	// Group and Service is floating: it serves the cells that need it.
	Cell string
	// Labels describes a floating worker, with each label as key=value, such as residency=eu. The
	// worker serves only cells whose labels it has.
	Labels []string
	// Group is the worker's group, from 1 to 64, in a cell that shuffle-shards tenants across
	// worker groups. Zero means no group.
	Group int
	// Slots is how many jobs run at once; [SlotsDefault] by default, at most 1,000.
	Slots int
	// Prefetch is how many jobs the worker may hold beyond its slots, so that a free slot does not
	// wait for the network. The maximum is 1,000, and a negative value disables prefetching. By
	// default it starts at 2 and grows according to PrefetchTime. Prefetched jobs count against
	// their tenants' caps.
	Prefetch int
	// PrefetchTime lets the prefetch grow to the number of jobs that the worker recently started in
	// this time, up to 1,000. If the jobs turn out to be slow, all but Prefetch are released
	// unstarted. The range is 1 ms to 1 s, and the default is 2 ms. Setting Prefetch without
	// PrefetchTime fixes the prefetch.
	PrefetchTime time.Duration
	// ReportsInFlight is how many calls with outcomes may await one cell's answers, at most 8. The
	// default is 4 over a stream, and 1 otherwise.
	ReportsInFlight int
	// Classes lists the classes to serve. Empty means all.
	Classes []cell.Class
	// LeaseDuration is how long the cell waits for a heartbeat before it reassigns the worker's
	// jobs. The range is 5 s to 1 h, and the default is 30 s.
	LeaseDuration time.Duration
	// PollWait is how long one Lease waits for a job; 20 s by default, at most 60 s.
	PollWait time.Duration
	// DrainTimeout is how long running jobs may continue after Run's context ends, before their own
	// contexts are cancelled. The default is 30 s; a negative value cancels them immediately.
	DrainTimeout time.Duration
	// StopGrace is how long the worker waits for cancelled handlers to return, and then for the
	// last outcomes to be reported. The default is 10 s.
	StopGrace time.Duration
	// TimeoutGrace is how long a handler may take to return after its execution timeout. Its
	// attempt then fails, and its slot is out of service until it returns. A handler that ignores
	// its cancellation for this long is logged as stuck, but does not end the run.
	// The default is 10 s.
	TimeoutGrace time.Duration
	// StopAtLeaseEnd cancels a handler's context if its lease cannot be extended in time. Set it
	// for work that must never run twice at once. By default the handler continues during a server
	// outage. The server later accepts the outcome, or rejects it if it has reassigned the job.
	StopAtLeaseEnd bool
	// Middleware wraps every handler, the first outermost.
	Middleware []Middleware
	// OnFailure is called when a handler has failed. After a fatal error or the last attempt it is
	// called once the cell has answered, and otherwise before the failure is reported. Its context
	// ends after 5 s, and the worker then stops waiting for it. It is not called for a job that
	// expires or whose worker dies.
	OnFailure func(ctx context.Context, f Failure)
	// HealthListen is the address, such as ":7710", at which Run serves /-/health, which fails
	// while the worker cannot start jobs, and /-/ready, which also fails until a server has
	// accepted the worker, and while it drains or cannot reach the server.
	HealthListen string
	// Logger receives operational messages. It defaults to [slog.Default]. A job's final failure is
	// logged at the error level, with an error that wraps the handler's.
	Logger *slog.Logger
}

// SlotsDefault returns the default number of slots: one per usable CPU core, and at least four.
// With fewer, the cell cannot keep a slot for short jobs while long ones run.
func SlotsDefault() int {
	const least = 4
	return max(least, runtime.GOMAXPROCS(0))
}

func (cfg Config) withDefaults() Config {
	cfg.Client.Cell = cmp.Or(cfg.Cell, cfg.Client.Cell)
	cfg.Slots = cmp.Or(cfg.Slots, SlotsDefault())
	if cfg.Prefetch == 0 {
		cfg.PrefetchTime = cmp.Or(cfg.PrefetchTime, PrefetchTimeDefault)
	}

	cfg.Prefetch = max(0, cmp.Or(cfg.Prefetch, PrefetchDefault))
	cfg.LeaseDuration = cmp.Or(cfg.LeaseDuration, LeaseDurationDefault)
	cfg.PollWait = cmp.Or(cfg.PollWait, PollWaitDefault)
	cfg.DrainTimeout = max(0, cmp.Or(cfg.DrainTimeout, DrainTimeoutDefault))
	cfg.StopGrace = cmp.Or(cfg.StopGrace, StopGraceDefault)
	cfg.TimeoutGrace = cmp.Or(cfg.TimeoutGrace, TimeoutGraceDefault)

	if cfg.Name == "" {
		host, _ := os.Hostname() // empty after an error
		cfg.Name = nameOfHost(host)
	}

	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	return cfg
}

func (cfg Config) check() error {
	between := func(field string, d, low, high time.Duration) error {
		if d >= low && d <= high {
			return nil
		}
		return cell.Invalidf(field, "leave it 0 for the default",
			"is %v, outside %v to %v", d, low, high)
	}

	switch {
	case cfg.Slots < 1 || cfg.Slots > SlotsMax:
		return cell.Invalidf("slots", "run more workers",
			"is %d, outside 1 to %d", cfg.Slots, SlotsMax)
	case cfg.Group < 0 || cfg.Group > cell.WorkerGroupsMax:
		return cell.Invalidf("group", "leave it 0 for none",
			"is %d, outside 1 to %d", cfg.Group, cell.WorkerGroupsMax)
	case cfg.Prefetch > SlotsMax:
		return cell.Invalidf("prefetch", "a few are enough",
			"is %d, above %d", cfg.Prefetch, SlotsMax)
	case cfg.ReportsInFlight < 0 || cfg.ReportsInFlight > ReportsInFlightMax:
		return cell.Invalidf("reports_in_flight", "leave it 0 for the default",
			"is %d, outside 1 to %d", cfg.ReportsInFlight, ReportsInFlightMax)
	case len(cfg.Name) > cell.IDBytesMax || !utf8.ValidString(cfg.Name):
		return cell.Invalidf("name", "give a short name", "is longer than 128 bytes or not UTF-8")
	}

	for _, l := range cfg.Labels {
		if key, value, _ := strings.Cut(l, "="); key == "" || value == "" {
			return cell.Invalidf("labels", "write each label as key=value, such as residency=eu",
				"has %.80q", l)
		}
	}

	for _, c := range cfg.Classes {
		if !c.Valid() {
			return cell.Invalidf("classes", "use interactive or batch", "has %v", c)
		}
	}

	prefetchTime := cmp.Or(cfg.PrefetchTime, PrefetchTimeMin) // 0 with a fixed prefetch
	return cmp.Or(
		between("prefetch_time", prefetchTime, PrefetchTimeMin, PrefetchTimeMax),
		between("lease_duration", cfg.LeaseDuration, LeaseDurationMin, LeaseDurationMax),
		between("poll_wait", cfg.PollWait, time.Millisecond, PollWaitMax),
		between("stop_grace", cfg.StopGrace, 0, time.Hour),
		between("timeout_grace", cfg.TimeoutGrace, 0, time.Hour),
		between("drain_timeout", cfg.DrainTimeout, 0, 24*time.Hour),
	)
}
