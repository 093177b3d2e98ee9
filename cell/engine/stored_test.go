package engine_test

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// memoryDisk holds the files of a state that keeps no payload in memory.
type memoryDisk struct {
	files  map[uint64][]byte // by PayloadRef.Entry
	hashed map[cell.Lane][]engine.DigestPayload
}

func (d *memoryDisk) reset() {
	d.files, d.hashed = map[uint64][]byte{}, map[cell.Lane][]engine.DigestPayload{}
}

func (d *memoryDisk) apply(
	s *engine.State, index uint64, e *engine.Entry, b []byte,
) engine.Applied {
	if d.files == nil {
		d.reset()
	}
	s.StoreAll()
	d.files[index], e.Logged = b, b
	return s.Apply(index, e)
}

func (d *memoryDisk) restore(snapshot []byte) (*engine.State, error) {
	d.reset()
	d.files[0] = snapshot
	return engine.RestoreAllStored(bytes.NewReader(snapshot))
}

func (d *memoryDisk) read(ref engine.PayloadRef) []byte {
	data := d.files[ref.Entry][ref.Offset:][:ref.Size]
	if !ref.Matches(data) {
		panic("a reference does not lead to its payload")
	}
	return data
}

func (d *memoryDisk) fill(c engine.Chunk) []byte {
	for _, h := range c.Holes {
		copy(c.Space(h), d.read(h.PayloadRef))
	}
	return c.Bytes
}

// next is like Snapshot.Next.
func (d *memoryDisk) next(n *engine.Snapshot, dst []byte) ([]byte, error) {
	chunk, last := n.Encode(nil)
	dst = append(dst, n.Seal(d.fill(chunk), last)...)
	if !last {
		return dst, nil
	}
	n.Close()
	return dst, io.EOF
}

// advanceDigest supplies payloads one call late, so that their jobs can change in between.
func (d *memoryDisk) advanceDigest(s *engine.State, lane cell.Lane, steps int) (done bool) {
	s.SupplyDigest(lane, d.hashed[lane])
	done = s.AdvanceDigest(lane, steps)
	needed := s.DigestPayloads(lane, 2000, steps)
	for i := range needed {
		needed[i].Hash(d.read(needed[i].Ref))
	}
	d.hashed[lane] = needed
	return done
}

func TestStubIsEquivalentToItsContent(t *testing.T) {
	data := bytes.Repeat([]byte("payload "), 2048)
	for name, payload := range map[string]engine.Payload{
		"json":      {Kind: engine.PayloadJSON, Data: data},
		"data":      {Kind: engine.PayloadData, ContentType: "text/plain", Data: data[:1024]},
		"encrypted": {Kind: engine.PayloadData, ContentType: "\x00j", Data: data[:16383]},
	} {
		for _, packed := range []bool{false, true} {
			x := newFixture(t, engine.DefaultLimits())
			f := x.submission()
			labels := []engine.Label{{Name: "team", Value: "billing"}}
			want := engine.Parts{Payload: payload, Labels: labels, Traceparent: "trace"}.Pack()
			f.Packed, f.Spec.Content = packed, want
			e := &engine.Entry{Facts: []engine.Fact{f}}
			var disk memoryDisk
			disk.apply(x.s, x.s.Index()+1, e, engine.AppendEntry(nil, e))

			spec := x.s.Job(f.ID).Spec.Whole()
			stub := spec.Content
			if len(stub) > 100 || spec.Bytes() != f.Spec.Bytes() || !stub.HasLabel(labels[0]) ||
				stub.PayloadBytes() != want.PayloadBytes() ||
				stub.DataBytes() != len(payload.Data) {
				t.Errorf("%s: the stub %q does not describe its content", name, stub)
			}
			if !bytes.Equal(disk.fill(stub.Expand()), want) {
				t.Errorf("%s: the stub expands to different content", name)
			}
			if got, ok := stub.Within(e.Logged); ok != packed || ok && !bytes.Equal(got, want) {
				t.Errorf("%s, packed %v: Within returned %d bytes and %v",
					name, packed, len(got), ok)
			}
		}
	}
}

// A stub in a file would let its job read the payload of another.
func TestDecoderRejectsStubs(t *testing.T) {
	f := newFixture(t, fixtureLimits()).submission()
	payload := engine.Payload{Kind: engine.PayloadData, Data: bytes.Repeat([]byte{1}, 29)}
	f.Packed, f.Spec.Content = true, engine.Parts{Payload: payload}.Pack()
	payload.Kind = 4
	stub := engine.Parts{Payload: payload}.Pack()
	if _, stored := stub.Stored(); !stored {
		t.Fatal("the test does not build a stub")
	}
	entry := engine.AppendEntry(nil, &engine.Entry{Facts: []engine.Fact{f}})
	_, err := engine.DecodeEntry(bytes.Replace(entry, f.Spec.Content, stub, 1))
	if !errors.Is(err, engine.ErrFormat) {
		t.Errorf("got %v, want %v", err, engine.ErrFormat)
	}
}
