package gateway

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
)

// Two bytes of a request can decode to a message of 300 bytes, so requests are measured before they
// are decoded. The meter walks the fields along the schema and adds up what the decoder would
// allocate, without allocating in proportion to the request itself. TestMeasureCoversDecoding
// compares the estimate with the real decoder.

// The decoder's allocations beyond the data itself. Lists grow in steps and leave garbage behind,
// so an element costs about five times its size.
const (
	costField   = 48  // a scalar, an empty string or a oneof wrapper
	costElement = 80  // a string header or pointer in a list
	costEntry   = 512 // a map entry; the first one also allocates the map
	costPacked  = 24  // each byte of a packed list can be an element
	costUnknown = 6   // each byte of an unknown field, which is preserved
)

// itemsMax has the list fields whose length the handlers limit. A longer list is rejected with
// the handler's own message before any element is decoded.
var itemsMax = map[protoreflect.FullName]int{
	"fairlead.v1.SubmitBatchRequest.jobs": admit.BatchMax,
	"fairlead.v1.WaitJobsRequest.job_ids": admit.WaitJobsMax,
	"fairlead.v1.ReportRequest.outcomes":  admit.BatchMax,
}

// shape is the meter's view of a message type.
type shape struct {
	descriptor protoreflect.MessageDescriptor
	bytes      int64         // size of the empty message in memory
	fields     []*fieldShape // by field number; nil for unused numbers
}

// fieldShape is the meter's view of a field.
type fieldShape struct {
	field    protoreflect.FieldDescriptor
	message  *shape // nil for scalars and maps
	isMap    bool
	isList   bool
	payload  bool // the caller's own JSON, which is kept as text
	itemsMax int  // 0 for no limit
}

// shapes caches shapes by message name, which also handles recursive types.
type shapes map[protoreflect.FullName]*shape

func (sh shapes) of(d protoreflect.MessageDescriptor) (*shape, error) {
	if s, ok := sh[d.FullName()]; ok {
		return s, nil
	}

	t, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		return nil, fmt.Errorf("gateway: no Go type for %s: %w", d.FullName(), err)
	}

	const numberMax = 1 << 10 // the API's field numbers are small
	size := reflect.TypeOf(t.Zero().Interface()).Elem().Size()
	s := &shape{descriptor: d, bytes: roundUp(int64(size))}
	sh[d.FullName()] = s

	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		if f.Number() > numberMax {
			return nil, fmt.Errorf("gateway: %s has the number %d, but the limit is %d",
				f.FullName(), f.Number(), numberMax)
		}

		field := &fieldShape{
			field: f, isMap: f.IsMap(), isList: f.IsList(), itemsMax: itemsMax[f.FullName()],
			payload: isPayload(d) && f.Name() == "json",
		}
		if f.Message() != nil && !f.IsMap() {
			if field.message, err = sh.of(f.Message()); err != nil {
				return nil, err
			}
		}

		for len(s.fields) <= int(f.Number()) {
			s.fields = append(s.fields, nil)
		}
		s.fields[f.Number()] = field
	}
	return s, nil
}

// roundUp estimates the allocator's size class for n bytes.
func roundUp(n int64) int64 { return n + n/8 + 16 }

func (s *shape) field(n protowire.Number) *fieldShape {
	if int64(n) >= int64(len(s.fields)) {
		return nil
	}
	return s.fields[n]
}

// meter adds up what decoding a request would allocate, up to a limit.
type meter struct {
	cost  int64
	bound int64
	// The elements so far, for the fields that need a count. Most requests have only one such
	// field, which saves the map.
	first      *fieldShape
	firstItems int
	items      map[*fieldShape]int
}

// errCostly stops a measurement at the limit.
var errCostly = errors.New("gateway: the request would take too much memory")

func (m *meter) add(n int64) error {
	m.cost += n
	if m.cost > m.bound {
		return errCostly
	}
	return nil
}

// addItems counts n more elements of field, and returns their total.
func (m *meter) addItems(field *fieldShape, n int) int {
	if m.first == nil || m.first == field {
		m.first, m.firstItems = field, m.firstItems+n
		return m.firstItems
	}
	if m.items == nil {
		m.items = make(map[*fieldShape]int, 2)
	}
	m.items[field] += n
	return m.items[field]
}

// count counts an element of field, and fails if the list is too long.
func (m *meter) count(field *fieldShape) error {
	if field.itemsMax == 0 {
		return nil
	}
	if m.addItems(field, 1) > field.itemsMax {
		// The exact count is not reported, because finishing the scan would defeat the limit.
		return cell.Invalidf(string(field.field.Name()),
			fmt.Sprintf("give 1 to %d, and send the rest in further requests", field.itemsMax),
			"has more than %d items", field.itemsMax)
	}
	return nil
}

// measure estimates the allocations for decoding data as a message of shape s. Truncated data
// yields the cost of the part that is present. It returns errCostly beyond bound, and a
// *cell.FieldError for a list that is too long. It leaves validation to the decoder.
func measure(data []byte, s *shape, json bool, bound int64) (int64, error) {
	m := meter{bound: bound}
	if err := m.add(s.bytes); err != nil {
		return m.cost, err
	}

	var err error
	if json {
		if err = m.json(newJSONReader(data), s); isBadJSON(err) {
			err = nil
		}
	} else {
		err = m.binary(data, s, 0)
	}
	return m.cost, err
}

// isBadJSON reports whether err is a syntax error that [quotePayloads] will also report.
func isBadJSON(err error) bool {
	_, field := errors.AsType[*cell.FieldError](err)
	return err != nil && !field && !errors.Is(err, errCostly)
}

// binary measures the fields of a message in binary form.
func (m *meter) binary(data []byte, s *shape, depth int) error {
	const depthMax = 100 // the API's messages nest only a few levels deep
	if depth > depthMax {
		return errCostly
	}

	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return nil
		}

		field := s.field(number)
		if kind != protowire.BytesType {
			size := protowire.ConsumeFieldValue(number, kind, data[n:])
			if size < 0 {
				return nil
			}
			if err := m.add(costField + costUnknown*int64(n+size)); err != nil {
				return err
			}
			data = data[n+size:]
			continue
		}

		length, k := binary.Uvarint(data[n:])
		if k <= 0 {
			return nil
		}

		data = data[n+k:]
		value := data[:min(length, uint64(len(data)))]
		data = data[len(value):]
		if err := m.value(value, field, depth); err != nil {
			return err
		}
	}
	return nil
}

// value measures a length-delimited field. A nil field is an unknown field, whose bytes are
// preserved.
func (m *meter) value(value []byte, field *fieldShape, depth int) error {
	length := int64(len(value))
	switch {
	case field == nil:
		return m.add(costField + costUnknown*length)
	case field.message != nil:
		if err := m.element(field); err != nil {
			return err
		}
		return m.binary(value, field.message, depth+1)
	case field.isMap:
		return m.add(costEntry + roundUp(length))
	case field.field.Kind() == protoreflect.StringKind ||
		field.field.Kind() == protoreflect.BytesKind:
		return m.add(costField + costElement + roundUp(length))
	default: // a packed list, or a wrong wire type
		// A list that is split into many packed pieces is copied for each piece.
		before := int64(m.addItems(field, len(value))) - length
		return m.add(costField + costPacked*length + 8*before)
	}
}

// element measures one message of a field, excluding its fields.
func (m *meter) element(field *fieldShape) error {
	if err := m.count(field); err != nil {
		return err
	}
	return m.add(costElement + field.message.bytes)
}

// json measures a message in JSON form.
func (m *meter) json(r jsonReader, s *shape) error {
	if r.PeekKind() != '{' { // null, or a timestamp or duration string
		return r.skip()
	}

	return r.members(func(name string) error {
		f := fieldNamed(s.descriptor, name)
		if f == nil {
			return r.skip()
		}
		return m.member(r, s.field(f.Number()))
	})
}

// member measures the value of a field.
func (m *meter) member(r jsonReader, field *fieldShape) error {
	switch {
	case field.payload:
		return m.payload(r)
	case field.isList && r.PeekKind() == '[':
		return r.elements(func() error { return m.single(r, field) })
	case field.isMap && r.PeekKind() == '{':
		return r.elements(func() error { return m.entry(r) })
	default:
		return m.single(r, field)
	}
}

// entry measures the key and the value of a map's entry.
func (m *meter) entry(r jsonReader) error {
	from := r.InputOffset()
	if _, err := r.ReadToken(); err != nil {
		return err
	}
	if err := r.skip(); err != nil {
		return err
	}
	return m.add(costEntry + roundUp(r.InputOffset()-from))
}

// single measures one value of a field.
func (m *meter) single(r jsonReader, field *fieldShape) error {
	if field.message != nil {
		if err := m.element(field); err != nil {
			return err
		}
		return m.json(r, field.message)
	}

	raw, err := r.value()
	if err != nil {
		return err
	}
	return m.add(costField + costElement + roundUp(int64(len(raw))))
}

// payload measures inline JSON, which [quotePayloads] turns into a string.
func (m *meter) payload(r jsonReader) error {
	raw, err := r.value()
	if over := m.add(costField + 8*int64(len(raw)) + 2*int64(quotedOverhead(raw))); over != nil {
		return over
	}
	return err
}
