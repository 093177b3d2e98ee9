package gateway

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// allocated returns how many bytes run allocates. Tests that use it do not run in parallel.
func allocated(run func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// requests returns the shape of the request of each procedure.
func requests(t *testing.T) map[string]*shape {
	t.Helper()
	out := map[string]*shape{}
	known := shapes{}
	protoregistry.GlobalFiles.RangeFilesByPackage("fairlead.v1", func(
		f protoreflect.FileDescriptor,
	) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				s, err := known.of(methods.Get(j).Input())
				if err != nil {
					t.Fatal(err)
				}
				out[string(methods.Get(j).FullName())] = s
			}
		}
		return true
	})
	return out
}

// flood returns a message with as many minimal fields as possible, or with random ones.
func flood(r *rand.Rand, s *shape, n, depth int) []byte {
	var data []byte
	for range n {
		// The last number is an unknown field.
		number := protowire.Number(1 + r.IntN(len(s.fields)+1))
		p := s.field(number)
		var value []byte
		switch {
		case p != nil && p.message != nil && depth < 4 && r.IntN(2) == 0:
			value = flood(r, p.message, r.IntN(4), depth+1)
		case p != nil && p.isMap && r.IntN(2) == 0:
			value = protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType),
				fmt.Appendf(nil, "%d", r.IntN(1000)))
		case p != nil && p.isList && p.field.IsPacked():
			value = bytes.Repeat([]byte{1}, r.IntN(9))
		case p != nil && !p.isMap && p.message == nil &&
			p.field.Kind() != protoreflect.StringKind && p.field.Kind() != protoreflect.BytesKind:
			data = protowire.AppendVarint(protowire.AppendTag(data, number, protowire.VarintType),
				1)
			continue
		}
		data = protowire.AppendBytes(protowire.AppendTag(data, number, protowire.BytesType), value)
	}
	return data
}

// Decoding any request allocates no more than the meter predicted.
func TestMeasureCoversDecoding(t *testing.T) {
	repeats := testenv.Size(1000, 20_000)
	// wrap encodes content as the value of a field.
	wrap := func(p *fieldShape, content []byte) []byte {
		tag := protowire.AppendTag(nil, p.field.Number(), protowire.BytesType)
		return protowire.AppendBytes(tag, content)
	}
	for name, s := range requests(t) {
		r := rand.New(rand.NewPCG(1, uint64(len(name))))
		bodies := map[string][]byte{
			"random":  flood(r, s, repeats, 0),
			"unknown": bytes.Repeat([]byte{0xfa, 0x3f, 0}, repeats*5/2),
		}
		for _, p := range s.fields { // each field alone, at its smallest
			if p == nil {
				continue
			}
			bodies[string(p.field.Name())] = bytes.Repeat(wrap(p, nil), repeats)
			if p.message == nil {
				continue
			}
			for _, q := range p.message.fields { // and each field of its messages
				if q != nil {
					path := string(p.field.Name() + "." + q.field.Name())
					bodies[path] = bytes.Repeat(wrap(p, wrap(q, nil)), repeats)
				}
			}
		}
		for field, body := range bodies {
			cost, _ := measureAll(body, s, false)
			m := dynamicNew(t, s)
			if got := allocated(func() { _ = proto.Unmarshal(body, m) }); got > cost+64<<10 {
				t.Errorf("%s, %s: %d bytes allocated %d and were measured as %d",
					name, field, len(body), got, cost)
			}
		}
	}
}

// measureAll measures without the bounds on lists.
func measureAll(body []byte, s *shape, json bool) (int64, error) {
	free := func(s *shape) {
		for _, p := range s.fields {
			if p != nil {
				p.itemsMax = 0
			}
		}
	}
	free(s)
	return measure(body, s, json, math.MaxInt64)
}

func dynamicNew(t *testing.T, s *shape) proto.Message {
	t.Helper()
	mt, err := protoregistry.GlobalTypes.FindMessageByName(s.descriptor.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return mt.New().Interface()
}
