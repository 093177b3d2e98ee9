package recorder

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
)

// The archive's files have the same parts as a cell's, but their usage rows are packed: a month of
// 30,000 tenants has 20 million rows, for which gob is too slow. A packed part has packedMark, the
// size of the rows, the rows, and a gob of the rest. A row has the tenant, the organization and
// rowNumbers varints.
const (
	packedMark = 0 // a gob begins with the length of a message, which is never 0
	rowNumbers = 6
)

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

	part.Hour.Lanes = nil
	rest, err := encodeGob(part)
	head := binary.AppendUvarint([]byte{packedMark}, uint64(len(rows)))
	return slices.Concat(head, rows, rest), err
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
	return lanes, rest, nil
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
