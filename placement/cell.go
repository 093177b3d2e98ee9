package placement

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// Kind says whether a cell is shared. The numbers are part of the control plane's log format and
// the API.
type Kind uint8

// The kinds of cells.
const (
	KindPooled    Kind = 1 // many tenants
	KindDedicated Kind = 2 // one tenant, or an organization's
)

// Kinds lists every kind.
func Kinds() []Kind { return []Kind{KindPooled, KindDedicated} }

func (k Kind) String() string {
	switch k {
	case KindPooled:
		return "pooled"
	case KindDedicated:
		return "dedicated"
	default:
		return fmt.Sprintf("kind(%d)", uint8(k))
	}
}

// ParseKind returns the kind named s. It returns a *[cell.FieldError] for any other word.
func ParseKind(field, s string) (Kind, error) {
	for _, k := range Kinds() {
		if s == k.String() {
			return k, nil
		}
	}
	return 0, cell.Invalidf(field, "use pooled or dedicated", "%.40q is not a cell kind", s)
}

// ReplicasDefault is the number of replicas of a new cell, so that it survives a lost machine.
const ReplicasDefault = 3

// Phase is a cell's lifecycle state. The numbers are part of the control plane's log format and the
// API.
type Phase uint8

// The phases of a cell.
const (
	PhaseForming  Phase = 1 // waiting for its agents
	PhaseOpen     Phase = 2 // takes tenants
	PhaseCordoned Phase = 3 // no new tenants
	PhaseDraining Phase = 4 // no new tenants and no new jobs

	PhaseAbandoned Phase = 5 // permanently lost; it never serves again
)

// Phases lists every phase.
func Phases() []Phase {
	return []Phase{PhaseForming, PhaseOpen, PhaseCordoned, PhaseDraining, PhaseAbandoned}
}

func (p Phase) String() string {
	switch p {
	case PhaseForming:
		return "forming"
	case PhaseOpen:
		return "open"
	case PhaseCordoned:
		return "cordoned"
	case PhaseDraining:
		return "draining"
	case PhaseAbandoned:
		return "abandoned"
	default:
		return fmt.Sprintf("phase(%d)", uint8(p))
	}
}

// Label is an attribute of a cell that tenants can require, such as residency: eu.
type Label struct {
	Key   string
	Value string
}

// The labels that give a dedicated cell to its owner, by id: see [KindDedicated] in the filters.
const (
	LabelTenant       = "tenant"
	LabelOrganization = "organization"
)

// Bounds of labels.
const (
	LabelsMax          = 16
	LabelKeyBytesMax   = 64
	LabelValueBytesMax = 256
)

// CheckLabels returns a *[cell.FieldError] for field unless labels are valid. There may be at most
// [LabelsMax], sorted by unique keys. Keys are identifiers of at most [LabelKeyBytesMax] bytes, and
// values are 1 to [LabelValueBytesMax] bytes of printable ASCII.
func CheckLabels(field string, labels []Label) error {
	if len(labels) > LabelsMax {
		return cell.Invalidf(field, "give fewer",
			"has %d labels, but the limit is %d", len(labels), LabelsMax)
	}

	for i, l := range labels {
		if err := checkLabel(field, l); err != nil {
			return err
		}
		if i > 0 && labels[i-1].Key >= l.Key {
			return cell.Invalidf(field, "give each key once, in sorted order",
				"has the key %.64q after %.64q", l.Key, labels[i-1].Key)
		}
	}
	return nil
}

func checkLabel(field string, l Label) error {
	if len(l.Key) > LabelKeyBytesMax {
		return cell.Invalidf(field, "shorten it",
			"has a key of %d bytes, but the limit is %d", len(l.Key), LabelKeyBytesMax)
	}
	if err := cell.CheckID(field, l.Key); err != nil {
		return err
	}
	if n := len(l.Value); n < 1 || n > LabelValueBytesMax {
		return cell.Invalidf(field+"."+l.Key, "give it a short value",
			"has %d bytes, outside 1 to %d", n, LabelValueBytesMax)
	}

	for i := range len(l.Value) {
		if c := l.Value[i]; c < ' ' || c > '~' {
			return cell.Invalidf(field+"."+l.Key, "use printable ASCII",
				"has %q at byte %d", l.Value[i:i+1], i)
		}
	}
	return nil
}

// valueOf returns the value of a key; false when there is none.
func valueOf(labels []Label, key string) (string, bool) {
	for _, l := range labels {
		if l.Key == key {
			return l.Value, true
		}
	}
	return "", false
}

// Rules say where a tenant may be placed. The zero value is anywhere.
type Rules struct {
	Require    []Label   // labels that its cell must have
	Apart      string    // tenants that name the same group are kept in different cells
	ComputeMin cell.Rate // a floor on its demand; its reservations count in any case
	Cell       cell.ID   // only this cell; empty for any
}

// IsZero reports whether the rules are empty.
func (r Rules) IsZero() bool {
	return len(r.Require) == 0 && r.Apart == "" && r.ComputeMin == 0 && r.Cell == ""
}

// Check returns a *[cell.FieldError] unless the labels pass [CheckLabels], the group and cell are
// identifiers, and the rate is between 0 and [cell.RateMax].
func (r Rules) Check(field string) error {
	if err := CheckLabels(field+".require", r.Require); err != nil {
		return err
	}
	if r.Apart != "" {
		if err := cell.CheckID(field+".apart", r.Apart); err != nil {
			return err
		}
	}
	if r.ComputeMin < 0 || r.ComputeMin > cell.RateMax {
		return cell.Invalidf(field+".compute_min",
			"give the capacity to set aside for the tenant, in cost units per second",
			"is %s, outside 0 to %s", r.ComputeMin, cell.RateMax)
	}
	if r.Cell != "" {
		return cell.CheckID(field+".cell", string(r.Cell))
	}
	return nil
}

// Cell is a cell as placement sees it.
type Cell struct {
	ID       cell.ID
	Kind     Kind
	Phase    Phase
	Labels   []Label
	Capacity Load // tested capacity; 0 means untested and unlimited
	// Measured is the compute that the cell's workers provide, or 0 if unknown. Without a tested
	// capacity it is used for scoring, but not as a limit, because workers can be added.
	Measured cell.Rate
	// PinnedWorkers is set if most of Measured comes from workers that serve only this cell.
	PinnedWorkers bool
	// SeparateWorkers is set if most of it comes from workers that some pooled cell cannot use.
	SeparateWorkers bool
	// MayBePinned is set if the cell may have any pinned worker, even one that is not running.
	MayBePinned bool
	// Uncovered lists the cells that may lack some of this one's floating workers.
	Uncovered []cell.ID
	Replicas  int
	// LimitsDigest is equal for cells with the same limits on jobs, webhooks and schedules.
	LimitsDigest string
	// Storage is nil until the cell has reported it.
	Storage *Storage
	// Unstaffed is set if the cell has no pinned workers and no floating worker may serve it.
	Unstaffed bool
	// UnassignedWorkers is set if some floating workers may serve neither this cell nor any other.
	UnassignedWorkers bool
	Groups            int // worker groups for shuffle sharding; 0 for none
	Hand              int // worker groups per tenant
	// Generation is the version of the cell's record. A decision refers to one version.
	Generation uint64
	// Spare marks an empty dedicated cell that a whale may claim, and ClaimedBy names the tenant
	// that claimed it.
	Spare     bool
	ClaimedBy cell.TenantID
}

// Tenant is a tenant as placement sees it.
type Tenant struct {
	ID           cell.TenantID
	Organization cell.OrganizationID // empty for none
	Rules        Rules
	Profile      Profile
	Reserved     cell.Rate    // its reservations for both classes combined
	Home         cell.ID      // empty while it is in no cell
	Since        cell.Instant // when it arrived in Home
	Bytes        int64        // the data that a migration would copy
}

// Move is a migration in progress, or a recent one that only counts against the budget.
type Move struct {
	Tenant cell.TenantID
	Source cell.ID
	Target cell.ID
	Bytes  int64
	Since  cell.Instant // when it began
	Ended  cell.Instant // 0 while it is under way
	// CutOver is set once the target serves the tenant. Only the rollback window remains.
	CutOver bool
}
