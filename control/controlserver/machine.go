package controlserver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Machine is the control plane's state machine. Pass it to [consensus.Open]. View may be called
// from any goroutine.
type Machine struct {
	state   *state.State // used only by the log's goroutine
	history *historyFile // nil keeps history in memory
	latest  atomic.Pointer[published]
	kept    atomic.Pointer[state.Kept] // from the last restore on this replica, or nil
}

// published is an immutable generation of the state, with a cache of the API keys looked up in it.
// Every request looks up a key, and a map is several times faster than the tree. The cache holds
// only existing keys, so invented ones cannot fill it, and it is dropped with its generation, so it
// is never stale.
type published struct {
	view     state.View
	keyCache sync.Map // from hash to state.Key
	// control returns the control agents, which are sent to every agent that registers.
	control func() []*pb.Agent
	// superseded is closed once there is a later generation.
	superseded chan struct{}

	journal journal
	changes recentChanges
	// placementVersion counts the changes that affect placement, except for new tenants that have
	// no cell yet. planIndex is the index of the last entry that a placement plan depends on.
	placementVersion, planIndex uint64
	// urgentIndex is the index of the last entry that changed the cell or the epoch of a migrating
	// tenant's lane.
	urgentIndex uint64
}

func (p *published) keyByHash(hash [sha256.Size]byte) (state.Key, bool) {
	if v, ok := p.keyCache.Load(hash); ok {
		k, ok := v.(state.Key)
		return k, ok
	}
	k, ok := p.view.KeyByHash(hash)
	if ok {
		p.keyCache.Store(hash, k)
	}
	return k, ok
}

var (
	_ consensus.StateMachine    = (*Machine)(nil)
	_ consensus.SnapshotChecker = (*Machine)(nil)
	_ consensus.SnapshotAmender = (*Machine)(nil)
)

// NewMachine returns a machine with an empty state. It keeps its history in memory.
func NewMachine() *Machine { return newMachine(nil) }

// OpenMachine is [NewMachine] with the history in a temporary file in dir, which is the directory
// of its log. Close it after the log.
func OpenMachine(dir string, log *slog.Logger) *Machine {
	return newMachine(&historyFile{path: filepath.Join(dir, "history.tmp"), log: log})
}

func newMachine(history *historyFile) *Machine {
	m := &Machine{history: history}
	m.state = state.NewWith(m.archive())
	m.publish(&published{})
	return m
}

func (m *Machine) archive() state.Archive {
	if m.history == nil {
		return nil
	}
	return m.history
}

// Close releases the history file.
func (m *Machine) Close() error {
	if m.history == nil {
		return nil
	}
	return m.history.close()
}

// View returns the latest generation.
func (m *Machine) View() state.View { return m.latest.Load().view }

// changed returns a channel that is closed at the next generation. Call it before View, so that no
// change is missed.
func (m *Machine) changed() <-chan struct{} { return m.latest.Load().superseded }

// publish makes the current state the latest generation.
func (m *Machine) publish(next *published) {
	view := m.state.View()
	next.view, next.superseded = view, make(chan struct{})
	next.control = sync.OnceValue(func() []*pb.Agent { return controlAgents(view) })
	if old := m.latest.Swap(next); old != nil {
		close(old.superseded)
	}
}

// Apply implements [consensus.StateMachine]. It returns a [state.Result], or nil for a later
// release's command that may be skipped. It panics on any other data that it cannot decode, because
// a replica that continued would diverge.
func (m *Machine) Apply(index uint64, data []byte) any {
	last := m.latest.Load()
	next := &published{
		journal: last.journal, placementVersion: last.placementVersion, planIndex: last.planIndex,
		urgentIndex: last.urgentIndex, changes: last.changes,
	}
	c, err := command.Decode(data)
	if unknown, ok := errors.AsType[*command.UnknownError](err); ok && unknown.Ignore {
		m.state.Pass(index)
		m.publish(next)
		return nil
	}

	if err != nil {
		panic(fmt.Sprintf("control: entry %d cannot be applied: %v", index, err))
	}

	r := m.state.Apply(index, c)
	if r.Refused == nil && !r.Repeated {
		next.record(index, c, r)
		next.changes.note(c, last.view, m.state.View())
	}

	m.publish(next)
	return r
}

// record notes which routes and placement inputs an applied command has changed.
func (p *published) record(index uint64, c command.Command, r state.Result) {
	if audited, ok := c.(command.Audited); ok {
		c = audited.Command
	}

	touch := func(kind touchKind, id string) { p.journal = p.journal.add(index, kind, id) }
	relevant := true
	for _, id := range r.KeysDropped {
		touch(touchKey, string(id))
	}

	switch c := c.(type) {
	case command.CreateKey, command.RevokeKey:
		touch(touchKey, string(r.Key.ID))
		return
	case command.RegisterAgent, command.ForgetAgent, command.AssignStandbys:
		switch r.Agent.Role {
		case command.RoleControl:
			touch(touchControl, "")
		case command.RoleCell:
			touch(touchCell, string(r.Agent.Cell))
		case command.RoleGateway, command.RoleStandby: // no route lists them
		}
		return
	case command.CreateCluster, command.SetFeatureLevel:
		touch(touchControl, "")
		return
	case command.CreateJoinToken, command.UseJoinToken, command.RecordAccess,
		command.CreateOrganization, command.UpdateOrganization, command.DeleteOrganization,
		command.ForgetMigration, command.PauseTenant, command.ResumeTenant, command.ResetQuota,
		command.DivideBudgets, command.AdvanceDeletion, command.SetDataKeys,
		command.DivideOrganizations, command.SetAutopilot, command.RecordKeyUse,
		command.HoldAll, command.ResumeAll:
		return // neither routes nor placement depend on these
	case command.CreateCell, command.UpdateCell, command.SetCellPhase, command.SetCellVoters, command.DeleteCell:
		touch(touchCell, string(r.Cell.ID))
	case command.RecoverCell:
		touch(touchCell, string(c.Cell))
		p.urgentIndex = index
	case command.Assign:
		touch(touchTenant, string(c.Tenant))
	case command.AdvanceMigration:
		// No cell, epoch or load changed, so plans stay valid
		if r.Tenant.ID() == "" && !r.Migration.Done() {
			return
		}
		touch(touchTenant, string(r.Migration.Tenant))
		p.urgentIndex = index
	case command.DeleteTenant:
		touch(touchTenant, string(c.Tenant))
	case command.CreateTenant:
		relevant = false
	case command.UpdateTenant:
		if c.Terms != (tenancy.TermChanges{}) || c.Organization != nil ||
			c.Plan != (command.PlanChange{}) { // gateways use these
			touch(touchTenant, string(c.Tenant))
		}
	case command.Declare:
		p.recordDeclare(index, c, r.Declared.Routed)
	case command.Recover, command.ResolveHold:
		p.recordRecovery(index, c)
	case command.Restored, command.AbandonCell, command.RebuildCell:
		// Too many routes change to list them.
		p.journal = journal{floor: index}
	}

	p.planIndex = index
	if relevant {
		p.placementVersion++
	}
}

func (p *published) recordDeclare(index uint64, c command.Declare, routed []cell.TenantID) {
	touch := func(kind touchKind, id string) { p.journal = p.journal.add(index, kind, id) }
	for _, create := range c.NewCells {
		touch(touchCell, string(create.Cell))
	}

	for _, id := range c.DeleteCells {
		touch(touchCell, string(id))
	}

	if len(routed) > defaultRouteBounds().stepRows { // gateways are sent all routes
		p.journal = journal{floor: index}
		return
	}

	for _, id := range routed {
		touch(touchTenant, string(id))
	}
}

// Snapshot implements [consensus.StateMachine].
func (m *Machine) Snapshot() (consensus.Snapshot, error) { return generation{m.state.View()}, nil }

// Restore implements [consensus.StateMachine]. It returns [state.ErrSnapshot] or r's error, and
// then leaves the state unchanged.
func (m *Machine) Restore(r io.Reader) error {
	s, err := state.RestoreWith(r, m.archive())
	if err != nil {
		return err
	}
	m.state = s
	// The journal starts over, because it described another state.
	m.publish(&published{
		journal: journal{floor: s.Index()}, placementVersion: m.latest.Load().placementVersion + 1,
		planIndex: s.Index(),
	})
	return nil
}

// CheckSnapshot implements [consensus.SnapshotChecker].
func (m *Machine) CheckSnapshot(r io.Reader) error {
	_, err := state.RestoreWith(r, m.archive())
	return err
}

// AmendSnapshot implements [consensus.SnapshotAmender]. API keys that were revoked after the
// snapshot was saved stay revoked.
func (m *Machine) AmendSnapshot(w io.Writer, r io.Reader) error {
	s, err := state.RestoreWith(r, m.archive())
	if err != nil {
		return err
	}
	m.kept.Store(new(s.Keep(m.View())))
	_, err = s.View().WriteTo(w)
	return err
}

// generation adapts a view to [consensus.Snapshot].
type generation struct{ state.View }

// Release implements [consensus.Snapshot]. The garbage collector frees the view.
func (generation) Release() {}

// recordRecovery records the routes that a recovery command has changed. Gateways are sent all
// routes if it raised every epoch, or may have dropped API keys with a tenant.
func (p *published) recordRecovery(index uint64, c command.Command) {
	resolve, _ := c.(command.ResolveHold)
	progress, _ := c.(command.Recover)
	all := progress.Raise > 0 || (resolve.Delete && resolve.Reason == command.HoldStranded)
	for _, correction := range progress.Corrections {
		all = all || correction.Kind == command.CorrectDelete ||
			correction.Kind == command.CorrectForget
		if !all {
			p.journal = p.journal.add(index, touchTenant, string(correction.Tenant))
		}
	}

	if all {
		p.journal = journal{floor: index}
	}
}
