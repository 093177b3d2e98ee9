package state

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/codec"
	"github.com/fairlead/fairlead/placement"
)

// profile is a tenant's measured demand.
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
	codec.Number(w, num+8, &h.Started)
	codec.Flag(w, num+9, &h.Counted)
}

func dayFields(w *codec.Wire, num int, d *placement.DaySample) {
	codec.Number(w, num, &d.Day)
	codec.Load(w, num+1, &d.Peak)
	codec.Number(w, num+4, &d.Limited)
	codec.Number(w, num+5, &d.Hours)
	codec.Number(w, num+6, &d.Started)
	codec.Number(w, num+7, &d.StartedPeak)
	codec.Number(w, num+8, &d.Compute)
	codec.Number(w, num+9, &d.Bytes)
}

// packedProfile is a row of the table of profiles. It holds the snapshot record without the id,
// which takes a few hundred bytes instead of over two thousand when decoded. Idle tenants that were
// measured in the same hours share one body.
type packedProfile struct {
	tenant cell.TenantID
	body   *string
}

func (s *State) pack(p placement.Profile) *string {
	return s.texts.of(string(codec.Append(nil, (&profile{Profile: p}).fields)))
}

// unpack returns the zero value for nil.
func unpack(body *string) *placement.Profile {
	var p profile
	if body != nil {
		if err := codec.Read([]byte(*body), p.fields); err != nil {
			panic(fmt.Sprintf("state: a packed profile: %v", err))
		}
	}
	return &p.Profile
}

func (v View) writeProfiles(out *writer) {
	var body []byte
	for p := range v.profiles.All() {
		body = out.wire.Append(body[:0], func(w *codec.Wire) { codec.Text(w, 1, &p.tenant) })
		body = append(body, *p.body...)
		out.record(recordProfile, body)
	}
}

// Profile returns the tenant's measured demand, or the zero value if it was never measured.
func (v View) Profile(id cell.TenantID) placement.Profile {
	row, _ := v.profiles.Get(string(id))
	return *unpack(row.body)
}

// Profiles returns a function like [View.Profile] that decodes shared profiles only once. The
// function is not safe for concurrent use, and its results must not be modified.
func (v View) Profiles() func(cell.TenantID) *placement.Profile {
	const rememberedMax = 256
	profiles, known := v.profiles, make(map[*string]*placement.Profile)
	return func(id cell.TenantID) *placement.Profile {
		row, _ := profiles.Get(string(id))
		p, ok := known[row.body]
		if !ok {
			if len(known) >= rememberedMax {
				clear(known)
			}
			p = unpack(row.body)
			known[row.body] = p
		}
		return p
	}
}

// recordDemand skips tenants that are no longer assigned to the cell, since their new cell reports
// that hour. A migrating tenant's demand is the sum of the samples that both cells have reported so
// far, which is an upper bound on the p95 of the combined load.
func (s *State) recordDemand(c command.RecordDemand) Result {
	v := s.View()
	if _, ok := v.Cell(c.Cell); !ok {
		return notFound(KindCell, c.Cell)
	}

	inPlace := true
	s.profiles.Fork(&inPlace)
	defer func() { inPlace = false }()

	type step struct {
		from *string
		used placement.Sample
	}
	next := make(map[step]*string) // idle tenants all take the same step
	for _, sample := range c.Samples {
		used := sample.Sample
		if m, moving := s.View().liveOf(sample.Tenant); moving && m.Names(c.Cell) {
			used = s.addMigrationSample(m, m.side(c.Cell), placement.HourSample{Hour: c.Hour, Sample: used})
		} else if of := s.homes(sample.Tenant); of[0] != c.Cell && of[1] != c.Cell {
			continue
		}

		row, known := s.profiles.Get(string(sample.Tenant))
		if !known {
			row.tenant = s.tenants.Ref(string(sample.Tenant)).id // the rows share the string
		}

		this := step{row.body, used}
		if next[this] == nil {
			next[this] = s.pack(unpack(row.body).Record(c.Hour, used))
		}
		s.profiles.Put(packedProfile{row.tenant, next[this]})
	}
	return Result{Repeated: len(next) == 0}
}
