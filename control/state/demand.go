package state

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/codec"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
)

// profile is what a tenant was measured to use.
type profile struct {
	tenant cell.TenantID
	placement.Profile
}

func (p *profile) fields(w *codec.Wire) {
	codec.Text(w, 1, &p.tenant)
	codec.Sparse(w, 2, p.Hours[:], 0, hourFields)
	codec.Sparse(w, 3, p.Days[:], 0, dayFields)
}

func hourFields(w *codec.Wire, num int, h *placement.HourSample) {
	codec.Number(w, num, &h.Hour)
	codec.Load(w, num+1, &h.Average)
	codec.Load(w, num+4, &h.P95)
	codec.Number(w, num+7, &h.Limited)
}

func dayFields(w *codec.Wire, num int, d *placement.DaySample) {
	codec.Number(w, num, &d.Day)
	codec.Load(w, num+1, &d.Peak)
	codec.Number(w, num+4, &d.Limited)
}

// packedProfile is a row of the table of profiles. It holds the snapshot's record, which takes some
// hundred bytes where the value takes more than two thousand.
type packedProfile struct {
	tenant cell.TenantID
	body   []byte
}

func (p *profile) pack() packedProfile {
	return packedProfile{p.tenant, codec.Append(nil, p.fields)}
}

// Profile returns what the tenant was measured to use; the zero value when it never was.
func (v View) Profile(id cell.TenantID) placement.Profile {
	row, ok := v.profiles.get(string(id))
	if !ok {
		return placement.Profile{}
	}
	var p profile
	if err := codec.Read(row.body, p.fields); err != nil {
		panic(fmt.Sprintf("state: the profile of tenant %s: %v", id, err))
	}
	return p.Profile
}

// recordDemand passes over tenants that are not at home in the cell any more: another cell's samples of the hour are theirs. What a tenant uses while it is
// moving is the sum of both cells', as far as they have said: the p95 of the sum is at most that.
func (s *State) recordDemand(c command.RecordDemand) Result {
	v := s.View()
	if _, ok := v.Cell(c.Cell); !ok {
		return Result{Refused: &NotFoundError{KindCell, string(c.Cell)}}
	}
	recorded := 0
	for _, sample := range c.Samples {
		used := sample.Sample
		if m, moving := s.View().liveOf(sample.Tenant); moving && m.Names(c.Cell) {
			used = s.measured(m, m.side(c.Cell), placement.HourSample{Hour: c.Hour, Sample: used})
		} else if of := s.homes(sample.Tenant); of[0] != c.Cell && of[1] != c.Cell {
			continue
		}
		p := profile{sample.Tenant, v.Profile(sample.Tenant).Record(c.Hour, used)}
		s.profiles.put(p.pack())
		recorded++
	}
	return Result{Recorded: recorded, Repeated: recorded == 0}
}
