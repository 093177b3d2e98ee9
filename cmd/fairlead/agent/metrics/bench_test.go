package metrics

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// crowdedCell has real statistics.
type crowdedCell struct {
	fakeAgent

	measures *measure.Cell
	policy   tenancy.TenantPolicy
}

func (c *crowdedCell) Summary() (measure.Summary, bool)    { return c.measures.Summary(), true }
func (*crowdedCell) Objective(cell.Lane) tenancy.Objective { return tenancy.DefaultObjectives()[0] }
func (*crowdedCell) Plan(cell.TenantID) tenancy.PlanID     { return "" }
func (*crowdedCell) Serves(cell.Lane) bool                 { return true }
func (*crowdedCell) Cell(cell.Instant) measure.CellSample  { return measure.CellSample{} }

func (c *crowdedCell) Lane(cell.Instant, cell.Lane) measure.LaneSample {
	return measure.LaneSample{Policy: &c.policy}
}

// BenchmarkScrape scrapes a cell's leader that has 100,000 tenants and 200 active operations.
func BenchmarkScrape(b *testing.B) {
	const tenants, operations, now = 100_000, 200, cell.Instant(500_000 * time.Hour)
	for classes := 1; classes <= 2; classes++ {
		c := &crowdedCell{leads: true}
		c.measures = measure.New(measure.DefaultConfig(), c, now, 0)
		for i := range tenants {
			class := cell.Classes()[i/operations%classes]
			j := measure.Job{
				Lane:      cell.Lane{Tenant: cell.TenantID(fmt.Sprint("t", i)), Class: class},
				Operation: cell.Operation(fmt.Sprint("billing.operation", i%operations)),
			}
			c.measures.Submitted(j)
			c.measures.Started(j, &cell.Wait{})
			c.measures.Ended(j, measure.Attempt{Ran: time.Duration(i) * time.Microsecond})
		}
		c.measures.Sample(now.Add(time.Second))

		sources := c.sources()
		sources.Cell.Server, sources.Control, sources.Routes = c, nil, nil
		handler := Handler(sources)
		r := httptest.NewRequestWithContext(b.Context(), http.MethodGet, Path, nil)
		r.Header.Set("Accept-Encoding", "gzip") // as Prometheus does
		b.Run(fmt.Sprint(classes, "-classes"), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				handler.ServeHTTP(httptest.NewRecorder(), r)
			}
		})
	}
}
