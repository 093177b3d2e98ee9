// Package state is the control plane's replicated state: organizations and tenants with their
// policies, assignments and migrations, as well as cells, agents, API keys and the audit log.
//
// Start at [State.Apply], the only way to change the tables. It is a deterministic function of the
// state, the index and the command. It reads no clock (its time is the latest that any command
// carried), makes no choices, and returns rejections as typed values. [State.View] returns an
// immutable version of the state in constant time, which any goroutine may read while Apply
// continues. Snapshots and hashes are computed from a view, and equal states produce equal bytes.
//
// The tests check these invariants after every step. Every key's tenant and every tenant's
// organization exists. An organization's reservation sum matches its tenants and fits its own
// reservation and limit. Key ids and secret hashes are unique, and no tenant exceeds its limits on
// live or ended keys. Epochs are at least 1, and no timestamp is later than the clock. The audit
// log has no gaps and its hash chain is valid.
//
// A tenant's lanes are either assigned to existing cells or listed as unplaced, and its policy has
// the larger of their epochs. The lanes are in two cells only during a migration, and then match
// its cells and epochs. A tenant has at most one unfinished migration. Each cell's tenant count is
// accurate, and a forming cell has neither voters nor tenants.
package state

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// Limits on the state, and the names that rejections report for them.
const (
	// TenantsMax limits the control plane's memory. A tenant takes about 0.3 KB.
	TenantsMax = 1_000_000
	// OrganizationsMax keeps a cell's memory for them, some kilobytes each, below a gigabyte.
	OrganizationsMax = 100_000
	// KeysPerTenantMax limits a tenant's live API keys. It leaves ample margin for one per service
	// plus one for rotation.
	KeysPerTenantMax = 100
	// KeysPlatformMax limits the platform's live keys.
	KeysPlatformMax = 1000
	// KeysEndedMax limits the revoked and expired keys stored for each tenant and for the platform.
	// The oldest is dropped first and remains invalid.
	KeysEndedMax = 100
	// CellsMax limits the cells. Every gateway tracks all of them and every placement scores them.
	CellsMax = 1_000
	// AgentsMax limits the registered agents of all roles.
	AgentsMax = 5_000
	// JoinTokensMax limits the unexpired join tokens. Expired ones are dropped when another is
	// created.
	JoinTokensMax = 1_000
	// AuditMax limits the stored audit records, to about 15 MB of the archive. The oldest record is
	// dropped first, but its hash is kept.
	AuditMax = 100_000
	// DecisionsBytesMax limits the total size of stored placement decisions. The oldest is dropped
	// first. Its tenant does not move, and a current decision can still be requested.
	DecisionsBytesMax = 64 << 20
	// MigrationsLiveMax limits unfinished migrations. It is far more than can copy at once; callers
	// that move more tenants start them in batches.
	MigrationsLiveMax = 1_000
	// MigrationsEndedMax limits the stored finished migrations, which take a few kilobytes each.
	// The oldest is dropped first.
	MigrationsEndedMax = 1_000

	limitTenants       = "tenants_max"
	limitOrganizations = "organizations_max"
	limitKeysPerTenant = "keys_per_tenant_max"
	limitKeysPlatform  = "keys_platform_max"
	limitCells         = "cells_max"
	limitAgents        = "agents_max"
	limitJoinTokens    = "join_tokens_max"
	limitMigrations    = "migrations_live_max"
)

// State is the current, mutable state. Apply must not be called concurrently, but any goroutine may
// read a View.
type State struct {
	tables
	head      head
	archive   Archive // nil keeps history in memory
	values    shared[tenantValues]
	texts     shared[string] // short decisions, and profiles
	wire      codec.Wire     // wire and chained are buffers for encoding audit records
	chained   []byte
	restoring bool // no view is kept yet, so tables may change in place
	// These equal the constants of the same names, except in tests of the limits.
	auditMax          uint64
	decisionsBytesMax int
	liveMax, endedMax int // MigrationsLiveMax, MigrationsEndedMax
}

// head holds the index, the clock and the sums that are kept beside the tables.
type head struct {
	index uint64 // of the last entry
	clock cell.Instant

	budgetChanges uint64 // see View.BudgetsVersion
	assignments   int    // of lanes
	decisionBytes int    // of the texts of decisions
	cluster       Cluster
	paused        tenancy.Pauses // the operations that are paused for all tenants
	onHold        OnHold
	audit         auditHead
	deletedEpoch  cell.Epoch // the highest of any deletion
	// deletedOrganizationEpoch is the highest epoch of any deleted organization. Cells remember
	// that epoch and reject lower ones, so a new organization, which may reuse the id, starts above
	// it.
	deletedOrganizationEpoch cell.Epoch
	// reserved is the total reservation in each class of organizations and of tenants without one.
	// Like Organization.Reserved, it is not stored in snapshots.
	reserved [2]cell.Rate
}

// New returns the empty state, which keeps its history in memory.
func New() *State { return NewWith(nil) }

// NewWith returns the empty state, which keeps its history in the archive.
func NewWith(archive Archive) *State {
	s := &State{
		archive: archive, values: shared[tenantValues]{}, texts: shared[string]{},
		auditMax: AuditMax, decisionsBytesMax: DecisionsBytesMax,
		liveMax: MigrationsLiveMax, endedMax: MigrationsEndedMax,
	}
	s.tables = newTables(&s.restoring)
	return s
}

// Index returns the index of the last entry applied or skipped, or 0 if there is none.
func (s *State) Index() uint64 { return s.head.index }

// View returns the current version of the state in constant time.
func (s *State) View() View { return View{s.tables, s.head} }

// View is an immutable version of the state. Any goroutine may read it and keep it indefinitely.
type View struct {
	tables
	head head
}

// Index returns the index of the view's last entry, or 0 if there is none.
func (v View) Index() uint64 { return v.head.index }

// Clock returns the latest time that any command carried.
func (v View) Clock() cell.Instant { return v.head.clock }

// Result is the outcome of a command: the resulting row, or the reason for its rejection.
type Result struct {
	Organization Organization // of CreateOrganization and UpdateOrganization
	Tenant       Tenant       // of CreateTenant and UpdateTenant
	Key          Key          // of CreateKey and RevokeKey
	Cluster      Cluster      // of CreateCluster, SetFeatureLevel and Restored
	Cell         Cell         // of cell commands; for DeleteCell, the deleted record
	// Of Assign: the interactive lane's, which the other matches. Tenant is also set.
	Assignment Assignment
	Agent      Agent     // of RegisterAgent and ForgetAgent
	JoinToken  JoinToken // of CreateJoinToken and UseJoinToken
	// Of migration commands. Tenant is also set if its lanes' cells or epochs changed.
	Migration Migration
	Declared  *Declared // of Declare
	Deletion  Deletion  // of DeleteTenant and AdvanceDeletion
	// KeysDropped lists the API keys removed by DeleteTenant or DeleteOrganization.
	KeysDropped []command.KeyID
	// Repeated is true if nothing changed because the command had already taken effect.
	Repeated bool
	// Refused is nil if the command took effect, now or earlier. Otherwise it is a
	// *[cell.FieldError], *[cell.LimitError], *[ExistsError], *[NotFoundError], *[LastAdminError],
	// *[StaleError], *[PhaseError], *[InUseError], *[TokenError] or *[MigrationExistsError].
	// AdvanceMigration may also return an error from package migrate.
	Refused error
}

// full returns the rejection for adding a row to a table that has reached its limit.
func full(limit string, rows, bound int, remedy string) Result {
	return Result{Refused: &cell.LimitError{
		Limit: limit, Scope: cell.ScopeCell, Value: int64(rows) + 1, Bound: int64(bound),
		Remedy: remedy,
	}}
}

func notFound[ID ~string](kind Kind, id ID) Result {
	return Result{Refused: &NotFoundError{kind, string(id)}}
}

func inUse[ID ~string](kind Kind, id ID, by, remedy string) Result {
	return Result{Refused: &InUseError{kind, string(id), by, remedy}}
}

func wrongPhase(c Cell, remedy string) Result {
	return Result{Refused: &PhaseError{c.ID, c.Phase, remedy}}
}

// Kind names the type of object in an error.
type Kind string

// The kinds of object.
const (
	KindOrganization Kind = "organization"
	KindPlan         Kind = "plan"
	KindBudget       Kind = "budget"
	KindTenant       Kind = "tenant"
	KindKey          Kind = "key"
	KindSecret       Kind = "secret"
	KindCluster      Kind = "cluster"
	KindCell         Kind = "cell"
	KindAssignment   Kind = "assignment"
	KindAgent        Kind = "agent"
	KindJoinToken    Kind = "join token"
	KindMigration    Kind = "migration"
)

// ExistsError is returned when a different object already has the name.
type ExistsError struct {
	Kind Kind
	ID   string // empty for a secret
}

func (e *ExistsError) Error() string {
	switch e.Kind {
	case KindSecret:
		return "the secret belongs to another API key: generate a new one"
	case KindCluster:
		return fmt.Sprintf(
			"this is already cluster %s: start another cluster's agents on empty directories", e.ID)
	case KindOrganization, KindTenant, KindKey, KindCell, KindAssignment, KindAgent, KindJoinToken,
		KindMigration, KindPlan, KindDeletion, KindBudget, KindHold:
	}
	return fmt.Sprintf("%s %s already exists: choose another id, or update the existing one",
		e.Kind, e.ID)
}

// NotFoundError is returned when no object has the name.
type NotFoundError struct {
	Kind Kind
	ID   string
}

func (e *NotFoundError) Error() string {
	if e.Kind == KindCluster {
		return "the cluster is not bootstrapped yet: bootstrap it first"
	}
	return fmt.Sprintf("%s %.140q does not exist: check the id, or list the existing ones",
		e.Kind, e.ID)
}

// LastAdminError is returned for the last live admin key, without which no new key could be
// created.
type LastAdminError struct{ Key command.KeyID }

func (e *LastAdminError) Error() string {
	return fmt.Sprintf(
		"API key %s is the last valid key with the admin scope: create another first", e.Key)
}

// Pass moves on to the entry at index. Alone, it skips an ignorable command from a later release.
func (s *State) Pass(index uint64) {
	if index <= s.head.index {
		panic(fmt.Sprintf("state: entry %d after entry %d", index, s.head.index))
	}
	s.head.index = index
}
