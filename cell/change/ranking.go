package change

import (
	"cmp"
	"slices"
)

// Kind is the kind of a subject.
type Kind uint8

// The kinds.
const (
	Tenant Kind = iota
	Operation
	Worker
	KindCount
)

func (k Kind) String() string { return [KindCount]string{"tenant", "operation", "worker"}[k] }

const (
	// RowsMax limits the rows of one kind.
	RowsMax = 3
	// Apart from the first of its kind, a row must be at least minorPart the size of the largest, or of
	// a whole cell.
	minorPart = 0.1
)

// Row is a subject in a report.
type Row struct {
	Comparison

	Kind Kind
	Name string
	Size float32
	// Fault and Gone describe a worker. If it has a fault, the usual figure that shows it is that of
	// the other workers on the same jobs.
	Fault Fault
	Gone  bool
	// Probation is as in a tenant's Sample. Unoffered is set for an operation that no worker offers.
	Probation, Unoffered bool
}

// known reports whether a row is a known cause, which comes before the rows of its victims.
func (r *Row) known() bool { return r.Probation || r.Unoffered }

func (r *Row) notable() bool { return r.Changed != 0 || r.Gone || r.known() }

func compareRows(a, b Row) int {
	return cmp.Or(cmp.Compare(b.Size, a.Size), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
}

// ranking keeps the largest changes of each kind.
type ranking struct {
	top     [KindCount][]Row
	notable [KindCount]int64
}

// add considers a row. One that is not notable is listed only if its kind has no other.
func (r *ranking) add(row *Row) {
	if row.notable() {
		r.notable[row.Kind]++
	}

	top := r.top[row.Kind]
	if row.Size == 0 || (len(top) == RowsMax && row.Size < top[RowsMax-1].Size) {
		return
	}
	at, _ := slices.BinarySearchFunc(top, *row, compareRows)
	top = slices.Insert(top, at, *row)
	r.top[row.Kind] = top[:min(len(top), RowsMax)]
}

func (r *ranking) remove(unwanted func(Row) bool) {
	for kind := range r.top {
		r.top[kind] = slices.DeleteFunc(r.top[kind], unwanted)
	}
}

func (r *ranking) result() (rows []Row, omitted [KindCount]int64) {
	all := slices.Concat(r.top[:]...)
	slices.SortFunc(all, compareRows)

	omitted = r.notable
	var listed [KindCount]bool
	for _, row := range all {
		if listed[row.Kind] && (!row.notable() || row.Size < minorPart*min(1, all[0].Size)) {
			continue
		}

		rows = append(rows, row)
		listed[row.Kind] = true
		if row.notable() {
			omitted[row.Kind]--
		}
	}
	return rows, omitted
}
