package engine_test

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// inspector repeatedly inspects a state while it changes.
type inspector struct{ under *engine.Inspection }

// look advances the inspection, and returns its result once it is complete.
func (i *inspector) look(s *engine.State, steps int) error {
	if i.under == nil {
		i.under = s.Inspect()
	}
	if !i.under.Step(steps, func(*engine.Job) error { return nil }) {
		return nil
	}
	err := i.under.Err()
	i.under = nil
	return err
}

// BenchmarkInspect measures the cost per job of a running cell's self-check.
func BenchmarkInspect(b *testing.B) {
	s, err := engine.New(currentLimits())
	if err != nil {
		b.Fatal(err)
	}
	facts := []engine.Fact{
		&engine.PolicyFact{
			Policy: tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault},
		},
	}
	const jobs = 100_000
	for i := range jobs {
		f := &engine.SubmitFact{
			Tenant: "acme", Class: cell.ClassBatch,
			Spec: engine.Spec{Operation: "op", Key: fmt.Sprint(i), Retention: time.Hour},
		}
		binary.BigEndian.PutUint64(f.ID[:], uint64(i)+1)
		facts = append(facts, f)
	}
	s.Apply(1, &engine.Entry{Time: 1, Facts: facts})
	for b.Loop() {
		n := s.Inspect()
		for !n.Step(256, func(*engine.Job) error { return nil }) {
			continue
		}
		if err := n.Err(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*jobs), "ns/job")
}
