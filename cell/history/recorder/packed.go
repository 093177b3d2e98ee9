package recorder

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// The archive's files have the same parts as a cell's, but their usage rows are packed: a month of
// 30,000 tenants has 20 million rows, for which gob is too slow. A packed part has packedMark, the
// size of the rows, the rows, and a gob of the rest. A row has the tenant, the organization and
// rowNumbers varints.
//
// The rows' details follow the gob, where release 0.18 and earlier do not look. They end with their
// size and detailsMark. Each row has the index of its details among the part's distinct ones, and
// an index that is new is followed by their content.
const (
	packedMark = 0 // a gob begins with the length of a message, which is never 0
	rowNumbers = 6

	detailsMark      = 1 // a gob ends with 0
	detailsTailBytes = 5
)

// details are the fields of a row that most rows have in common.
type details struct {
	plan           tenancy.PlanID
	generation     cell.Epoch
	running, moved costing.SlotTime
}

// pack returns the content of an archive's file. It sorts the rows, because their order decides how
// amounts are rounded, and differs between replicas.
func (s *sums) pack() ([]byte, error) {
	slices.SortStableFunc(s.Hour.Lanes, func(a, b *costing.Usage) int {
		return cmp.Or(a.Payer.Compare(b.Payer), cmp.Compare(a.Class, b.Class))
	})
	return s.encodeParts(packPart)
}

func packPart(part *sums) ([]byte, error) {
	var rows []byte
	for _, u := range part.Hour.Lanes {
		for _, name := range [...]string{string(u.Payer.Tenant), string(u.Payer.Organization)} {
			rows = append(binary.AppendUvarint(rows, uint64(len(name))), name...)
		}
		for _, n := range [rowNumbers]int64{
			int64(u.Class), int64(u.Direct), int64(u.Retried), int64(u.Reservation), u.Jobs, u.OnTime,
		} {
			rows = binary.AppendUvarint(rows, uint64(n))
		}
	}

	tail := packDetails(part.Hour.Lanes)
	part.Hour.Lanes = nil
	rest, err := encodeGob(part)
	head := binary.AppendUvarint([]byte{packedMark}, uint64(len(rows)))
	return slices.Concat(head, rows, rest, tail), err
}

func packDetails(lanes []*costing.Usage) (out []byte) {
	indexes := map[details]int{}
	for _, u := range lanes {
		d := details{u.Payer.Plan, u.Payer.Generation, u.Running, u.Moved}
		if i, known := indexes[d]; known {
			out = binary.AppendUvarint(out, uint64(i))
			continue
		}

		out = binary.AppendUvarint(out, uint64(len(indexes)))
		indexes[d] = len(indexes)
		out = append(binary.AppendUvarint(out, uint64(len(d.plan))), d.plan...)
		for _, n := range [...]uint64{uint64(d.generation), uint64(d.running), uint64(d.moved)} {
			out = binary.AppendUvarint(out, n)
		}
	}
	return append(binary.BigEndian.AppendUint32(out, uint32(len(out))), detailsMark)
}

// unpackDetails completes a part's rows from the bytes that follow them, and returns the gob.
func unpackDetails(lanes []*costing.Usage, rest []byte) ([]byte, error) {
	end := len(rest) - detailsTailBytes
	if end < 0 || rest[len(rest)-1] != detailsMark {
		return rest, nil
	}
	begin := int64(end) - int64(binary.BigEndian.Uint32(rest[end:]))
	if begin < 0 {
		return nil, errSumsDamaged
	}

	r := rowReader{bytes: rest[begin:end], text: string(rest[begin:end])}
	var distinct []details
	for _, u := range lanes {
		i := r.number()
		if i == int64(len(distinct)) {
			distinct = append(distinct, details{
				tenancy.PlanID(r.name()), cell.Epoch(r.number()),
				costing.SlotTime(r.number()), costing.SlotTime(r.number()),
			})
		}
		if r.failed || i < 0 || i >= int64(len(distinct)) {
			return nil, errSumsDamaged
		}

		d := &distinct[i]
		u.Payer.Plan, u.Payer.Generation, u.Running, u.Moved = d.plan, d.generation, d.running, d.moved
	}
	return rest[:begin], nil
}

// unpackRows appends a part's packed rows to lanes, if it has any, and returns the part's gob.
func unpackRows(lanes []*costing.Usage, part []byte) (_ []*costing.Usage, rest []byte, _ error) {
	if len(part) == 0 || part[0] != packedMark {
		return lanes, part, nil
	}
	size, n := binary.Uvarint(part[1:])
	if n <= 0 || size > uint64(len(part)-1-n) {
		return nil, nil, errSumsDamaged
	}
	rows, rest := part[1+n:][:size], part[1+n:][size:]

	// All names share one string, and the rows are allocated in batches.
	r := rowReader{bytes: rows, text: string(rows)}
	var batch []costing.Usage
	before := len(lanes)
	for r.offset < len(rows) && !r.failed {
		if len(batch) == 0 {
			batch = make([]costing.Usage, rowsPerPart/8)
		}
		u := &batch[0]
		batch = batch[1:]

		u.Payer.Tenant = cell.TenantID(r.name())
		u.Payer.Organization = cell.OrganizationID(r.name())
		u.Class = cell.Class(r.number())
		u.Direct = costing.SlotTime(r.number())
		u.Retried = costing.SlotTime(r.number())
		u.Reservation = costing.SlotTime(r.number())
		u.Jobs = r.number()
		u.OnTime = r.number()
		lanes = append(lanes, u)
	}
	if r.failed {
		return nil, nil, errSumsDamaged
	}

	rest, err := unpackDetails(lanes[before:], rest)
	return lanes, rest, err
}

// rowReader reads packed rows. bytes and text have the same content.
type rowReader struct {
	bytes  []byte
	text   string
	offset int
	failed bool
}

func (r *rowReader) number() int64 {
	value, n := binary.Uvarint(r.bytes[r.offset:])
	if n <= 0 {
		r.failed = true
		return 0
	}
	r.offset += n
	return int64(value)
}

func (r *rowReader) name() string {
	size := r.number()
	if size < 0 || size > int64(len(r.text)-r.offset) {
		r.failed = true
		return ""
	}
	r.offset += int(size)
	return r.text[r.offset-int(size) : r.offset]
}

// decodeUsage decodes an archive's file without its waits.
func decodeUsage(b []byte) (sums, error) {
	f := sumsFile{bytes.NewReader(b), int64(len(b))}
	parts := f.parts()
	s, err := f.part(0, parts)

	var buffer []byte
	for i := 1; i < parts && err == nil; i++ {
		if buffer, err = f.content(buffer, i, parts); err == nil {
			s.Hour.Lanes, _, err = unpackRows(s.Hour.Lanes, buffer)
		}
	}
	return s, err
}
