package state

import (
	"fmt"
	"io"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/codec"
	"github.com/fairlead/fairlead/migrate"
)

// Restore returns the state whose snapshot r holds. It returns [ErrSnapshot] when r is cut off, damaged, or of a later release, and r's
// own error.
func Restore(r io.Reader) (*State, error) {
	s := New()
	s.restoring = true
	defer func() { s.restoring = false }()
	in := &reader{from: r}
	for first := true; ; first = false {
		num, body, err := in.record()
		if err != nil {
			return nil, err
		}
		if (num == recordHead) != first {
			return nil, fmt.Errorf("%w: the head is not its first record, or not its only one", ErrSnapshot)
		}
		if err := s.restoreRecord(num, body); err != nil {
			return nil, err
		}
		if num == recordEnd {
			return s, in.end()
		}
	}
}

func (s *State) restoreRecord(num int, body []byte) error {
	switch num {
	case recordHead:
		return restoreRow(body, (*header).fields, s.restoreHead)
	case recordCluster:
		return restoreRow(body, (*Cluster).fields, s.restoreCluster)
	case recordOrganization:
		return restoreRow(body, (*Organization).fields, s.restoreOrganization)
	case recordPlan:
		return restoreRow(body, (*Plan).fields, s.restorePlan)
	case recordBudget:
		return restoreRow(body, (*Budget).fields, s.restoreBudget)
	case recordCell:
		return restoreRow(body, (*Cell).fields, s.restoreCell)
	case recordTenant:
		return restoreRow(body, (*Tenant).fields, s.restoreTenant)
	case recordKey:
		return restoreRow(body, (*Key).fields, s.restoreKey)
	case recordAssignment:
		return restoreRow(body, (*Assignment).fields, s.restoreAssignment)
	case recordAgent:
		return restoreRow(body, (*Agent).fields, s.restoreAgent)
	case recordToken:
		return restoreRow(body, (*storedToken).fields, s.restoreToken)
	case recordDecision:
		return restoreRow(body, (*decision).fields, s.restoreDecision)
	case recordMigration:
		return restoreRow(body, (*Migration).fields, s.restoreMigration)
	case recordDeletion:
		return restoreRow(body, (*Deletion).fields, s.restoreDeletion)
	case recordAudit:
		return restoreRow(body, (*AuditRecord).fields, s.restoreAudit)
	case recordProfile:
		return restoreRow(body, (*profile).fields, s.restoreProfile)
	case recordEnd:
		return restoreRow(body, (*counts).fields, s.restoreEnd)
	default:
		return fmt.Errorf("%w: record type %d is of a later release", ErrSnapshot, num)
	}
}

// restoreRow decodes a record and hands it to add, which checks it against the rows before it.
func restoreRow[T any](body []byte, fields func(*T, *codec.Wire), add func(T) error) error {
	var row T
	if err := codec.Read(body, func(w *codec.Wire) { fields(&row, w) }); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return add(row)
}

func (s *State) restoreHead(h header) error {
	if h.version != snapshotVersion {
		return fmt.Errorf("%w: version %d, and this release reads %d",
			ErrSnapshot, h.version, snapshotVersion)
	}
	s.head = h.head
	return nil
}

func (s *State) restoreEnd(want counts) error {
	if got := s.View().counts(); got != want {
		return fmt.Errorf("%w: it has %v records by kind in place of %v", ErrSnapshot, got, want)
	}
	return nil
}

func (s *State) restoreCluster(c Cluster) error {
	if c.ID == "" || s.head.cluster.ID != "" {
		return fmt.Errorf("%w: the cluster is there twice or has no id", ErrSnapshot)
	}
	s.head.cluster = c
	return nil
}

func (s *State) restoreOrganization(o Organization) error {
	if _, ok := s.View().Organization(o.ID()); ok || o.ID() == "" {
		return fmt.Errorf("%w: organization %q is there twice or has no id", ErrSnapshot, o.ID())
	}
	s.organizations.put(o)
	for i, r := range o.reserves() {
		s.head.reserved[i] += r
	}
	return s.restoreMembership(o.Membership)
}

func (s *State) restoreCell(c Cell) error {
	if _, ok := s.View().Cell(c.ID); ok || c.ID == "" {
		return fmt.Errorf("%w: cell %q is there twice or has no id", ErrSnapshot, c.ID)
	}
	s.cells.put(c)
	return nil
}

func (s *State) restoreTenant(t Tenant) error {
	p := &t.Policy
	if !p.Pauses.Valid() {
		return fmt.Errorf("%w: the pauses of tenant %q are unreadable", ErrSnapshot, t.ID())
	}
	if _, ok := s.View().Tenant(t.ID()); ok || t.ID() == "" {
		return fmt.Errorf("%w: tenant %q is there twice or has no id", ErrSnapshot, t.ID())
	}
	if _, ok := s.View().Organization(p.Organization); !ok && p.Organization != "" {
		return fmt.Errorf("%w: organization %q of tenant %q is missing", ErrSnapshot, p.Organization, t.ID())
	}
	if plan, ok := s.View().Plan(t.Plan); ok { // members share the plan's strings
		t.Plan, t.Policy = plan.ID, p.Inherit(&plan.Policy, t.overrides)
	}
	s.putTenant(cell.TenantPolicy{}, t)
	s.unplaced.put(t.ID()) // until a record says where it is
	return s.restoreMembership(t.Membership)
}

func (s *State) restoreKey(k Key) error {
	v := s.View()
	_, sameID := v.Key(k.ID)
	_, sameHash := v.KeyByHash(k.Hash)
	_, tenant := v.Tenant(k.Tenant)
	_, organization := v.Organization(k.Organization)
	if sameID || sameHash || k.ID == "" || k.Tenant != "" && !tenant || k.Organization != "" && !organization {
		return fmt.Errorf("%w: key %q is there twice, or has no id, or its owner is missing", ErrSnapshot, k.ID)
	}
	s.keys.put(k)
	return nil
}

func (s *State) restoreAssignment(a Assignment) error {
	v := s.View()
	_, twice := v.AssignmentOf(a.Lane)
	_, tenant := v.Tenant(a.Lane.Tenant)
	_, home := v.Cell(a.Cell)
	if twice || !tenant || !home || !a.Lane.Class.Valid() {
		return fmt.Errorf("%w: the lane %v is assigned twice or is none, or its cell %q is missing", ErrSnapshot, a.Lane, a.Cell)
	}
	s.putAssignments(a.Lane.Tenant, a)
	return nil
}

func (s *State) restoreAgent(a Agent) error {
	if _, ok := s.View().Agent(a.Name); ok || a.Name == "" {
		return fmt.Errorf("%w: agent %q is there twice or has no name", ErrSnapshot, a.Name)
	}
	s.agents.put(a)
	return nil
}

// storedToken tells a record without a hash from one whose hash is zero.
type storedToken struct {
	JoinToken
	hashed bool
}

func (t *storedToken) fields(w *codec.Wire) {
	t.hashed = t.hashed || w.Has(1)
	t.JoinToken.fields(w)
}

func (s *State) restoreToken(t storedToken) error {
	if _, ok := s.View().JoinToken(t.Hash); ok || !t.hashed {
		return fmt.Errorf("%w: a join token is there twice or has no hash", ErrSnapshot)
	}
	s.tokens.put(t.JoinToken)
	return nil
}

func (s *State) restoreDecision(d decision) error {
	v := s.View()
	_, tenant := v.Tenant(d.tenant)
	_, twice := v.decisions.get(string(d.tenant))
	if twice || !tenant || d.text == "" {
		return fmt.Errorf("%w: the decision on tenant %q is there twice or empty, or the tenant is missing", ErrSnapshot, d.tenant)
	}
	s.putDecision(d)
	return nil
}

func (s *State) restoreMigration(m Migration) error {
	if slices.ContainsFunc(m.Gates, func(g migrate.Gate) bool { return g.Verdict > migrate.Fail }) {
		return fmt.Errorf("%w: migration %q has a verdict of a later release", ErrSnapshot, m.ID)
	}
	v := s.View()
	_, twice := v.Migration(m.ID)
	if _, known := v.Tenant(m.Tenant); m.ID == "" || m.Number == 0 || twice || !known {
		return fmt.Errorf("%w: migration %q is there twice, or has no id, or its tenant is missing", ErrSnapshot, m.ID)
	}
	if _, same := v.migrations.by(byAge).get(newest(m.Number)); same {
		return fmt.Errorf("%w: migration %q was declared with another", ErrSnapshot, m.ID)
	}
	if m.Done() {
		_, same := v.migrations.by(byEnd).get(number8(m.EndNumber))
		if same || m.EndNumber == 0 {
			return fmt.Errorf("%w: migration %q has ended with another, or never", ErrSnapshot, m.ID)
		}
	} else if err := s.restoreLive(m); err != nil {
		return err
	}
	s.migrations.put(m)
	return nil
}

// restoreLive demands of a migration that has not ended that its lanes are where it says, in cells that exist, and that it is the tenant's only one.
func (s *State) restoreLive(m Migration) error {
	v := s.View()
	for i, a := range v.Homes(m.Tenant) {
		if a.Cell == "" || !m.Names(a.Cell) || a.Cell != m.Lanes[i].Owner || a.Epoch != m.Lanes[i].Epoch {
			return fmt.Errorf("%w: lane %d of migration %q is not where that says", ErrSnapshot, i, m.ID)
		}
	}
	for _, id := range []cell.ID{m.Source, m.Target} {
		if _, ok := v.Cell(id); !ok {
			return fmt.Errorf("%w: cell %q of migration %q is missing", ErrSnapshot, id, m.ID)
		}
	}
	if latest, ok := v.MigrationOf(m.Tenant); ok && (!latest.Done() || latest.Number > m.Number) || m.EndNumber != 0 {
		return fmt.Errorf("%w: migration %q is not the latest of its tenant, or has ended and not", ErrSnapshot, m.ID)
	}
	return nil
}

func (s *State) restoreAudit(r AuditRecord) error {
	if b := s.head.audit; r.Sequence == 0 || b.Last != 0 && r.Sequence != b.Last+1 {
		return fmt.Errorf("%w: record %d of the audit follows %d", ErrSnapshot, r.Sequence, b.Last)
	}
	s.putAudit(r)
	return nil
}

func (s *State) restoreProfile(p profile) error {
	if s.profiles.has(string(p.tenant)) || !s.tenants.has(string(p.tenant)) {
		return fmt.Errorf("%w: the profile of tenant %q is there twice, or the tenant is missing",
			ErrSnapshot, p.tenant)
	}
	s.profiles.put(p.pack())
	return nil
}
