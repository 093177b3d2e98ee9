package route

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Hash is the SHA-256 of an API key's secret, which identifies the key to the control plane and
// gateways.
type Hash [32]byte

// Key is a valid API key.
type Key struct {
	Hash    Hash
	Caller  cell.Caller  // its identity; Caller.Key is the key's ID
	Expires cell.Instant // 0 for never
}

// Lane is a tenant's route. Cell and Epoch apply to both its lanes unless the batch lane has its
// own.
type Lane struct {
	Tenant cell.TenantID
	Cell   cell.ID
	Epoch  cell.Epoch
	// The batch lane's route if it differs, otherwise zero.
	BatchCell  cell.ID
	BatchEpoch cell.Epoch
	// Terms holds the tenant's scalar limits. It is nil for most tenants.
	Terms *tenancy.Terms
	// Organization is the tenant's parent; empty for none.
	Organization cell.OrganizationID
}

// Home returns the cell and epoch of a class's lane. Any class other than batch counts as
// interactive.
func (l Lane) Home(class cell.Class) (cell.ID, cell.Epoch) {
	if class == cell.ClassBatch && l.split() {
		return l.BatchCell, l.BatchEpoch
	}
	return l.Cell, l.Epoch
}

// Apart reports whether the tenant's lanes are in different cells.
func (l Lane) Apart() bool { return l.split() && l.BatchCell != l.Cell }

// split reports whether the batch lane has its own route.
func (l Lane) split() bool { return l.BatchCell != "" }

// of returns l with its tenant set.
func (l Lane) of(tenant cell.TenantID) Lane {
	l.Tenant = tenant
	return l
}

// normalize returns l in canonical form, so that equal routes compare equal.
func (l Lane) normalize() Lane {
	if !l.split() || (l.BatchCell == l.Cell && l.BatchEpoch == l.Epoch) {
		l.BatchCell, l.BatchEpoch = "", 0
	}
	return l
}

// after merges l with the previous route, keeping the newer epoch for each class.
func (l Lane) after(old Lane) Lane {
	batch, batchEpoch := l.Home(cell.ClassBatch)
	if was, epoch := old.Home(cell.ClassBatch); batchEpoch < epoch {
		batch, batchEpoch = was, epoch
	}
	if l.Epoch < old.Epoch {
		l.Cell, l.Epoch = old.Cell, old.Epoch
	}
	l.BatchCell, l.BatchEpoch = batch, batchEpoch
	return l.normalize()
}

// Phase is a cell's lifecycle state. The numbers are part of the file format.
type Phase uint8

// The phases.
const (
	PhaseForming  Phase = 1 // waiting for its agents
	PhaseOpen     Phase = 2
	PhaseCordoned Phase = 3 // no new tenants
	PhaseDraining Phase = 4 // no new tenants and no new jobs
)

// Replica is an agent that serves the log of the control plane or of a cell.
type Replica struct {
	Name    string
	Address string // host and port of its API
}

// Cell holds a cell's phase and addresses.
type Cell struct {
	Name     cell.ID
	Phase    Phase
	Replicas []Replica
	// The remaining fields are zero if they came from a stored file without them.
	Created      cell.Instant
	Dedicated    bool
	WorkerLabels []string // required of floating workers, each as key=value
	Groups       int      // worker groups
}

// Update is a change from the control plane. Anything that it does not name is unchanged.
type Update struct {
	Index uint64 // the control plane's log index that it reflects
	// Reset starts a full snapshot, which consists of this update and those up to the next with
	// Complete set.
	Reset, Complete bool

	Keys           []Key
	KeysRemoved    []string // ids
	Lanes          []Lane
	TenantsRemoved []cell.TenantID
	Cells          []Cell
	CellsRemoved   []cell.ID
	Control        []Replica // all of them; empty for no change
	FeatureLevel   int       // 0 for no change
}

// Heartbeat reports whether u only advances the index.
func (u *Update) Heartbeat() bool {
	return !u.Reset && !u.Complete &&
		len(u.Keys)+len(u.KeysRemoved)+len(u.Lanes)+len(u.TenantsRemoved)+len(u.Cells)+
			len(u.CellsRemoved)+len(u.Control) == 0 && u.FeatureLevel == 0
}

// Table is one generation of routes. Use [NewTable]. It is immutable: its methods may be called
// concurrently, and what they return must not be changed.
type Table struct {
	index   uint64
	content uint64 // rises with every change but that of the index
	known   bool   // it has received a full snapshot
	level   int
	keys    shards[Hash, Key]
	ids     shards[string, Hash]         // of keys, by their ids
	lanes   shards[cell.TenantID, *Lane] // without the tenant, so that equal ones are shared
	cells   []Cell                       // in the order of their names
	control []Replica

	staged []Update // the parts of an incomplete snapshot, or nil
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{
		keys: shards[Hash, Key]{of: ofHash}, ids: shards[string, Hash]{of: ofString[string]},
		lanes: shards[cell.TenantID, *Lane]{of: ofString[cell.TenantID]},
	}
}

// Index returns the control plane's log index that the table reflects, or 0 for an empty table.
func (t *Table) Index() uint64 { return t.index }

// Known reports whether the table has ever received a full snapshot.
func (t *Table) Known() bool { return t.known }

// Content returns a version that changes with everything except the index. It is comparable only
// between tables derived from one another.
func (t *Table) Content() uint64 { return t.content }

// Beginning reports whether a snapshot is partly received.
func (t *Table) Beginning() bool { return t.staged != nil }

// FeatureLevel returns the cluster's feature level, or 0 if it is unknown.
func (t *Table) FeatureLevel() int { return t.level }

// Keys returns how many keys are live.
func (t *Table) Keys() int { return t.keys.count }

// Tenants returns how many tenants have a home.
func (t *Table) Tenants() int { return t.lanes.count }

// Lookup returns the identity of the API key with hash h. It returns false if the key is unknown or
// has expired at now.
func (t *Table) Lookup(h Hash, now cell.Instant) (cell.Caller, bool) {
	k, ok := t.keys.get(h)
	if !ok || (k.Expires != 0 && now >= k.Expires) {
		return cell.Caller{}, false
	}
	if k.Caller.Tenant != "" {
		k.Caller.Epoch = 1 // without a route, nothing shows that it is a successor
		if l, ok := t.lanes.get(k.Caller.Tenant); ok {
			k.Caller.Epoch = l.Epoch
		}
	}
	return k.Caller, true
}

// Lane returns a tenant's route, or false if it has no cell.
func (t *Table) Lane(id cell.TenantID) (Lane, bool) {
	l, ok := t.lanes.get(id)
	if !ok {
		return Lane{}, false
	}
	return l.of(id), true
}

// Terms returns a tenant's scalar limits, or the zero value if it has none.
func (t *Table) Terms(id cell.TenantID) tenancy.Terms {
	if l, ok := t.lanes.get(id); ok && l.Terms != nil {
		return *l.Terms
	}
	return tenancy.Terms{}
}

// Cell returns the cell of that name.
func (t *Table) Cell(name cell.ID) (Cell, bool) {
	i, ok := slices.BinarySearchFunc(t.cells, name, func(c Cell, name cell.ID) int {
		return cmp.Compare(c.Name, name)
	})
	if !ok {
		return Cell{}, false
	}
	return t.cells[i], true
}

// Cells returns every cell in the order of their names.
func (t *Table) Cells() []Cell { return t.cells }

// DefaultCell returns the cell of platform workers that name none: the oldest pooled cell. Without
// one that is ready, it is the oldest of the others.
func (t *Table) DefaultCell() (Cell, bool) {
	if len(t.cells) == 0 {
		return Cell{}, false
	}

	unfit := func(c Cell) (rank int) {
		if c.Phase == PhaseForming {
			rank = 2
		}
		if c.Dedicated {
			rank++
		}
		return rank
	}
	return slices.MinFunc(t.cells, func(a, b Cell) int {
		return cmp.Or(cmp.Compare(unfit(a), unfit(b)), cmp.Compare(a.Created, b.Created))
	}), true
}

// TenantsByCell counts the tenants whose interactive lane is in each cell.
func (t *Table) TenantsByCell() map[cell.ID]int {
	counts := make(map[cell.ID]int, len(t.cells))
	for _, piece := range t.lanes.pieces {
		for _, l := range piece { // order-free: counts
			counts[l.Cell]++
		}
	}
	return counts
}

// Control returns the control agents in the order of their names.
func (t *Table) Control() []Replica { return t.control }

// Abandon returns t without its partly received snapshot, for use when the sender has gone.
func (t *Table) Abandon() *Table {
	if t.staged == nil {
		return t
	}
	next := *t
	next.staged = nil
	return &next
}

// Apply returns the table after u. It returns t itself if u is older than t, contains nothing new,
// or is an increment to a table that has no snapshot yet.
func (t *Table) Apply(u Update) *Table {
	if u.Reset || t.staged != nil {
		parts := []Update{u}
		if !u.Reset {
			parts = slices.Concat(t.staged, parts)
		}
		if u.Complete {
			return t.fromSnapshot(parts)
		}

		next := *t
		next.staged = parts
		return &next
	}

	switch {
	case !t.known, u.Index < t.index: // an increment is useless without a snapshot
		return t
	case u.Heartbeat() && u.Index == t.index:
		return t
	}

	next := t.withCluster(u)
	next.changeKeys(u)
	if len(u.Lanes)+len(u.TenantsRemoved) > 0 {
		lanes := editLanes(&t.lanes)
		lanes.apply(u)
		next.lanes = lanes.shards
	}
	return next
}

// fromSnapshot builds a table from the parts of a snapshot. It keeps t's routes where they have a
// newer epoch.
func (t *Table) fromSnapshot(parts []Update) *Table {
	next := NewTable()
	lanes := editLanes(&next.lanes) // one edit for all parts: each would copy what came before it
	for _, u := range parts {
		u.Index = max(u.Index, next.index)
		next = next.withCluster(u)
		lanes.apply(u)
	}

	next.changeKeys(parts...)
	for _, piece := range t.lanes.pieces {
		for id, old := range piece { // order-free: each lane is looked at alone
			if l, ok := lanes.get(id); ok {
				if newer := l.after(*old); newer != *l {
					lanes.put(newer.of(id))
				}
			}
		}
	}

	next.lanes, next.known, next.content = lanes.shards, true, t.content+1
	return next
}

// withCluster applies everything in u except keys and lanes.
func (t *Table) withCluster(u Update) *Table {
	next := *t
	next.index = u.Index
	if !u.Heartbeat() {
		next.content++
	}

	next.changeCells(u)
	if len(u.Control) > 0 {
		next.control = slices.SortedFunc(slices.Values(u.Control), byName)
	}
	if u.FeatureLevel != 0 {
		next.level = u.FeatureLevel
	}
	return &next
}

func byName(a, b Replica) int { return strings.Compare(a.Name, b.Name) }

func (t *Table) changeKeys(updates ...Update) {
	keys, ids := edited(&t.keys), edited(&t.ids)
	for _, u := range updates {
		applyKeys(u, keys, ids)
	}
	t.keys, t.ids = keys.shards, ids.shards
}

func applyKeys(u Update, keys *edit[Hash, Key], ids *edit[string, Hash]) {
	remove := func(id string) {
		if h, ok := ids.get(id); ok {
			keys.remove(h)
			ids.remove(id)
		}
	}
	for _, id := range u.KeysRemoved {
		remove(id)
	}

	for _, k := range u.Keys {
		remove(k.Caller.Key) // its secret may have changed
		if old, ok := keys.get(k.Hash); ok {
			ids.remove(old.Caller.Key)
		}
		keys.set(k.Hash, k)
		ids.set(k.Caller.Key, k.Hash)
	}
}

// laneEdit is an edit of lanes, in which tenants with equal routes share one.
type laneEdit struct {
	*edit[cell.TenantID, *Lane]
	routes map[Lane]*Lane
}

func editLanes(s *shards[cell.TenantID, *Lane]) laneEdit {
	return laneEdit{edited(s), make(map[Lane]*Lane)}
}

func (e laneEdit) put(l Lane) {
	route := l.of("")
	one := e.routes[route]
	if one == nil {
		one = new(route)
		e.routes[route] = one
	}
	e.set(l.Tenant, one)
}

func (e laneEdit) apply(u Update) {
	for _, id := range u.TenantsRemoved {
		e.remove(id)
	}
	for _, l := range u.Lanes {
		l = l.normalize()
		if old, ok := e.get(l.Tenant); ok {
			l = l.after(*old)
		}
		e.put(l)
	}
}

func (t *Table) changeCells(u Update) {
	if len(u.Cells)+len(u.CellsRemoved) == 0 {
		return
	}

	cells := make(map[cell.ID]Cell, len(t.cells)+len(u.Cells))
	for _, c := range t.cells {
		cells[c.Name] = c
	}

	for _, name := range u.CellsRemoved {
		delete(cells, name)
	}

	for _, c := range u.Cells {
		c.Replicas = slices.SortedFunc(slices.Values(c.Replicas), byName)
		cells[c.Name] = c
	}

	t.cells = slices.SortedFunc(maps.Values(cells),
		func(a, b Cell) int { return cmp.Compare(a.Name, b.Name) })
}

// everything returns t as a full snapshot. Keys and lanes are sorted by ID, so that equal tables
// encode identically.
func (t *Table) everything() Update {
	u := Update{
		Index: t.index, Reset: true, Complete: true,
		Cells: t.cells, Control: t.control, FeatureLevel: t.level,

		Keys: make([]Key, 0, t.keys.count), Lanes: make([]Lane, 0, t.lanes.count),
	}
	for _, piece := range t.keys.pieces {
		u.Keys = slices.AppendSeq(u.Keys, maps.Values(piece)) // order-free: they are sorted below
	}
	for _, piece := range t.lanes.pieces {
		for id, l := range piece { // order-free: they are sorted below
			u.Lanes = append(u.Lanes, l.of(id))
		}
	}
	slices.SortFunc(u.Keys, func(a, b Key) int { return strings.Compare(a.Caller.Key, b.Caller.Key) })
	slices.SortFunc(u.Lanes, func(a, b Lane) int { return cmp.Compare(a.Tenant, b.Tenant) })
	return u
}
