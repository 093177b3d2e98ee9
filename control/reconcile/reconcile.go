package reconcile

import (
	"cmp"
	"errors"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
	"github.com/fairlead/fairlead/placement/fleet"
)

// ActionsMax limits a step to about a second of work. Later steps return the remaining actions.
const ActionsMax = 200

// ActionsMax is divided by kind, so that no kind starves another.
const (
	formsMax   = 40 // cells that get their first voters or pinned workers
	logsMax    = 60 // logs that are opened, and replicas that are added
	placesMax  = 60 // tenants that are placed, or cannot be
	movesMax   = 20 // migrations that are declared
	forgetsMax = 20 // agents that are forgotten
)

// Config configures the reconciliation loop.
type Config struct {
	// SeenMax is how long after its last contact an agent may be given actions and its cell new
	// tenants. After a longer silence, the health summary calls the agent dead. The default, 10 s,
	// is five registration intervals.
	SeenMax time.Duration
	// LostAfter is how long a voter must be silent to be reported as lost. The default,
	// 60 s, outlasts restarts and brief network outages. It must be at least SeenMax.
	LostAfter time.Duration
	// ReplaceAfter is how long a replica must fail to respond to its leader before it is replaced.
	// The default, 10 min, outlasts a reboot.
	ReplaceAfter time.Duration
	// RetryAfter is the delay before retrying a tenant that fit in no cell, unless the cells
	// change. The default is 30 s.
	RetryAfter time.Duration
	// Placement configures placement decisions.
	Placement placement.Config
	// Whales configures the handling of tenants that are too large for a pool.
	Whales Whales
	// Evacuation configures migrations out of an evacuating cell. The default is
	// [migrate.DefaultOptions] with a canary of 10 jobs in 2 s and a rollback window of an hour.
	Evacuation migrate.Options
	// WipeDelay is the migration driver's setting of that name. Only estimates use it.
	WipeDelay time.Duration
}

// DefaultConfig returns the defaults documented on each field.
func DefaultConfig() Config {
	return Config{
		SeenMax: 10 * time.Second, LostAfter: time.Minute,
		RetryAfter: 30 * time.Second, ReplaceAfter: 10 * time.Minute,
		Placement: placement.DefaultConfig(), Whales: Whales{Options: migrate.DefaultOptions()},
		Evacuation: evacuationOptions(), WipeDelay: migrate.DefaultConfig().WipeDelay,
	}
}

// Validate returns all configuration errors joined, each a *[cell.FieldError], or nil.
func (c Config) Validate() error {
	var faults []error
	for _, d := range []struct {
		field        string
		value, least time.Duration
		why          string
	}{
		{"seen_max", c.SeenMax, time.Second, "agents register every few seconds"},
		{
			"lost_after", c.LostAfter, c.SeenMax,
			"a cell must not count as lost while its agents may still be called",
		},
		{"replace_after", c.ReplaceAfter, time.Second, "a replica responds about once a second"},
		{"retry_after", c.RetryAfter, time.Second, "each attempt examines every cell"},
	} {
		if d.value < d.least || d.value > 365*24*time.Hour {
			faults = append(faults, cell.Invalidf(d.field, "give a duration in that range: "+d.why,
				"is %v, outside %v to a year", d.value, d.least))
		}
	}

	return errors.Join(append(faults, c.Placement.Validate(), c.Whales.Options.Validate(),
		c.Evacuation.Validate())...)
}

// Seen is an agent's latest report.
type Seen struct {
	At      cell.Instant // by this leader's clock
	LogOpen bool         // it has a Raft log
	Leader  bool         // it leads its cell's log
	Term    uint64       // of that log

	Incarnation string // of its replica
	Restarting  bool   // it was told to change its Raft identity
	Standby     bool   // it runs as a standby, even if it has been assigned a role
	Labels      string // a standby's, as name=value separated by spaces
	Machine     string // empty if it is unknown

	LimitsDigest string // of its limits on jobs, webhooks and schedules
}

// Observed holds the current leader's observations. They are not replicated.
type Observed struct {
	// Since is when the leader began to listen. Silence is counted from then at the earliest.
	Since  cell.Instant
	Agents map[command.AgentName]Seen
	// Tried holds the tenants that an earlier step reported as [Unplaceable].
	Tried map[cell.TenantID]Tried
	// Placing holds the tenants that their creating call is about to place. Steps skip them, to
	// avoid scanning every tenant for the same result.
	Placing map[cell.TenantID]bool
	// Workers holds the compute that each cell's workers provide. It is nil until it is measured.
	Workers map[cell.ID]cell.Rate
	// Staffing says which cells share those workers.
	Staffing map[cell.ID]fleet.Staffing
	// Storage holds the latest report of each cell that has sent one.
	Storage map[cell.ID]*placement.Storage
	// UnassignedWorkers is the number of floating workers that may serve no cell.
	UnassignedWorkers int
	// MainUsers holds the tenants that have over half of a shared rate budget's current usage.
	MainUsers map[cell.TenantID]bool
}

// Tried records a placement attempt that found no cell.
type Tried struct {
	At    cell.Instant
	Cells uint64 // fingerprint of the cells that were tried
}

// Action is one thing to do: a [Propose], an [OpenLog], an [AddPeer] or an [Unplaceable].
type Action interface{ action() }

// Propose asks the caller to propose a command. A typed rejection because the state has changed
// needs no handling, since the next step decides again.
type Propose struct{ Command command.Command }

// OpenLog asks the caller to send an initial voter the list of its cell's initial voters. The agent
// reports no log, and its record shows that it never had one.
type OpenLog struct {
	Cell   cell.ID
	Agent  state.Agent
	Voters []command.Replica // shared; not to be changed
}

// AddPeer asks the caller to have a cell's leader add a voter again at its new address. The caller
// then proposes Record.
type AddPeer struct {
	Cell   cell.ID
	Agent  state.Agent
	Record command.SetCellVoters
}

// Unplaceable reports that no cell can take a tenant now. The caller records it in Observed.Tried
// until the tenant is placed.
type Unplaceable struct {
	Tenant   cell.TenantID
	Tried    Tried
	Decision placement.Decision // why
}

func (Propose) action()     {}
func (OpenLog) action()     {}
func (AddPeer) action()     {}
func (Unplaceable) action() {}

// LastSeen returns the time of the agent's last report, or o.Since if there has been none.
func (o Observed) LastSeen(name command.AgentName) cell.Instant {
	return max(o.Since, o.Agents[name].At)
}

// fresh reports whether the agent has reported recently enough to be given an action.
func (o Observed) fresh(name command.AgentName, now cell.Instant, cfg Config) bool {
	seen, ok := o.Agents[name]
	return ok && now.Sub(seen.At) <= cfg.SeenMax
}

// Silent reports whether the leader has listened for longer than SeenMax without hearing from the
// agent.
func (o Observed) Silent(name command.AgentName, now cell.Instant, cfg Config) bool {
	return now.Sub(o.LastSeen(name)) > cfg.SeenMax
}

// Leader returns the cell's recently seen agent that claims leadership in the highest term, if any.
func (o Observed) Leader(v state.View, id cell.ID, now cell.Instant, cfg Config) (leader state.Agent, ok bool) {
	term := uint64(0)
	for a := range v.AgentsOf(id) {
		seen := o.Agents[a.Name]
		if seen.Leader && o.fresh(a.Name, now, cfg) && (!ok || cmp.Compare(seen.Term, term) > 0) {
			leader, term, ok = a, seen.Term, true
		}
	}
	return leader, ok
}
