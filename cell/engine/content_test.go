package engine_test

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func setLabels(s *engine.Spec, labels []engine.Label) {
	p := s.Content.Parts()
	p.Labels = labels
	s.Content = p.Pack()
}

func setPayloadBytes(s *engine.Spec, n int64) {
	p := s.Content.Parts()
	p.Payload.Data = make([]byte, n)
	s.Content = p.Pack()
}

// Packed parts round-trip, and a truncated field is rejected.
func TestContent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringN(0, 100, 200)
		want := engine.Parts{Traceparent: text.Draw(t, "trace"), Payload: engine.Payload{
			Kind:        rapid.SampledFrom([]engine.PayloadKind{1, 2}).Draw(t, "kind"),
			ContentType: text.Draw(t, "type"),
			Data:        bytes.Repeat([]byte{7}, rapid.IntRange(0, 20_000).Draw(t, "bytes")),
		}}
		for _, name := range rapid.SliceOfNDistinct(text, 0, 4, rapid.ID).Draw(t, "names") {
			want.Labels = append(want.Labels, engine.Label{
				Name: name, Value: text.Draw(t, "value"),
			})
		}
		c := want.Pack()
		if got := c.Parts(); !reflect.DeepEqual(got, want) || c.Traceparent() != want.Traceparent {
			t.Fatalf("got %+v", got)
		}
		for _, l := range want.Labels {
			if !c.HasLabel(l) || c.HasLabel(engine.Label{Name: l.Name, Value: l.Value + "x"}) {
				t.Fatalf("the label %v is confused with another", l)
			}
		}
		f := &engine.SubmitFact{Class: cell.ClassBatch, Packed: true}
		f.Spec.Content = c[:len(c)-1]
		err := decodeError(engine.AppendEntry(nil, &engine.Entry{Facts: []engine.Fact{f}}))
		if !errors.Is(err, engine.ErrFormat) {
			t.Fatalf("cut short: %v", err)
		}
	})
}

// Snapshots and exports carry a job's content as it is only where the log did, and the lane's
// digest is the same either way.
func TestPackedJobs(t *testing.T) {
	var sums [][32]byte
	for _, packed := range []bool{false, true} {
		x := newFixture(t, fixtureLimits())
		f := x.submission()
		f.Packed = packed
		setLabels(&f.Spec, []engine.Label{{Name: "team", Value: "billing"}})
		x.must(f)
		lane := cell.Lane{Tenant: f.Tenant, Class: f.Class}
		track := &engine.TrackFact{Lane: lane, Move: cell.Move{Migration: "m", Attempt: 1}}
		x.s.Apply(x.s.Index()+1, &engine.Entry{Facts: []engine.Fact{track}})
		export, _, _, err := x.s.Export(lane, engine.Cursor{}, 1000, 10)
		if err != nil {
			t.Fatal(err)
		}
		for name, b := range map[string][]byte{
			"export": export.Bytes, "snapshot": snapshotOf(t, x.s),
		} {
			if bytes.Contains(b, f.Spec.Content) != packed {
				t.Errorf("packed is %v, and the %s is %x", packed, name, b)
			}
			if packed && !bytes.Equal(b, golden(t, name+"-packed", b)) {
				t.Errorf("the encoding of the %s changed", name)
			}
		}
		x.s.AdvanceDigest(lane, 10)
		d, whole := x.s.Digest(lane)
		sums = append(sums, d.Sum)
		if !whole || d.Sum != sums[0] {
			t.Errorf("digests %x, whole %v", sums, whole)
		}
	}
}
