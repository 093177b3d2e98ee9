package cause

import "github.com/fairlead/fairlead/cell"

// Account says why a lane's jobs are late. The cell's leader derives it, and commands, the console
// and reports only print it, so that they cannot disagree. Its wording is in text.go.
type Account struct {
	Diagnosis

	// Limit refines OwnLimit. It is empty if the limit is not known.
	Limit Restraint
	// Operation is the one that is paused, or that no worker offers.
	Operation cell.Operation
	// Labels are required by the cell, and lacking in all workers that offer Operation.
	Labels []string
	// NeighbourCell is another cell whose backlog held the slots. Only operators may see it.
	NeighbourCell cell.ID
}

// Restraint is the kind of limit or pause that held jobs back. The values are the API's.
type Restraint string

// The restraints.
const (
	RunningCap        Restraint = "running_cap"
	ConcurrencyKey    Restraint = "concurrency_key"
	StartRate         Restraint = "start_rate"
	Throttled         Restraint = "throttled" // by the provider that the jobs call
	ComputeLimit      Restraint = "limit"
	OrganizationLimit Restraint = "organization_limit"
	Paused            Restraint = "paused"           // the tenant, or a part of its work
	OperationPaused   Restraint = "operation_paused" // for all tenants
)

// IsPause reports whether an operator stopped the jobs.
func (l Restraint) IsPause() bool { return l == Paused || l == OperationPaused }

// Details holds the latest particulars of each cause that a lane has had. They outlast the
// condition itself, because jobs count as late for minutes afterwards.
type Details struct {
	Limit             Restraint
	Paused, Unoffered cell.Operation
	Labels            []string
	NeighbourCell     cell.ID
}

// Account returns a diagnosis with the details that belong to its cause.
func (d *Details) Account(v Diagnosis) Account {
	a := Account{Diagnosis: v}
	switch {
	case v.Cause == OwnLimit && d.Limit.IsPause():
		a.Limit, a.Operation = d.Limit, d.Paused
	case v.Cause == OwnLimit:
		a.Limit = d.Limit
	case v.Cause == NoWorker, v.Cause == UnknownOperation:
		a.Operation, a.Labels = d.Unoffered, d.Labels
	case v.Cause == Neighbour && v.Neighbour == "":
		a.NeighbourCell = d.NeighbourCell
	}
	return a
}

// ForTenant returns the account without the names that only operators may see.
func (a Account) ForTenant() Account {
	a.Neighbour, a.NeighbourCell = "", ""
	return a
}

// Party identifies the originator of a delay.
type Party string

// The parties.
const (
	UnknownParty Party = "unknown"
	Tenant       Party = "the tenant"
	Operator     Party = "an operator"
	Provider     Party = "the provider that the jobs call"
	OtherTenants Party = "other tenants"
	Platform     Party = "the platform"
)

// Responsible returns who causes the delay.
func (a Account) Responsible() Party {
	switch {
	case a.Cause == Unknown:
		return UnknownParty
	case a.Limit.IsPause():
		return Operator
	case a.Limit == Throttled:
		return Provider
	case a.Cause.Own():
		return Tenant
	case a.Cause.ByOthers():
		return OtherTenants
	default:
		return Platform
	}
}
