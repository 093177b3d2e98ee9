package state

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// Decision returns the score table of the tenant's placement and when it took effect. It returns
// zero values if there is none or it was evicted. Errors come from the archive.
func (v View) Decision(id cell.TenantID) (text string, at cell.Instant, err error) {
	row := v.decisions.Ref(string(id))
	if row == nil {
		return "", 0, nil
	}
	d, err := row.read()
	return d.text, d.at, err
}

// decision records the reason for a tenant's placement.
type decision struct {
	tenant cell.TenantID
	text   string
	at     cell.Instant
	index  uint64 // log index, which orders decisions by age
}

func (d *decision) fields(w *codec.Wire) {
	codec.Text(w, 1, &d.tenant)
	codec.Text(w, 2, &d.text)
	codec.Number(w, 3, &d.at)
	codec.Number(w, 4, &d.index)
}

// decisionRow is a decision whose text is in the archive.
type decisionRow struct {
	tenant cell.TenantID
	text   Text
	at     cell.Instant
	index  uint64
}

func (r *decisionRow) read() (decision, error) {
	text, err := r.text.Read()
	if err != nil {
		return decision{}, fmt.Errorf("the decision on tenant %s: %w", r.tenant, err)
	}
	return decision{r.tenant, text, r.at, r.index}, nil
}

// putDecision replaces the tenant's decision with d, then evicts the oldest decisions until their
// texts fit the size limit.
func (s *State) putDecision(d decision) {
	if old, ok := s.decisions.Get(string(d.tenant)); ok {
		s.dropDecision(old)
	}
	if d.text == "" {
		return
	}
	s.decisions.Put(decisionRow{d.tenant, s.keepText(d.text), d.at, d.index})
	s.head.decisionBytes += len(d.text)
	for s.head.decisionBytes > s.decisionsBytesMax {
		oldest, _ := firstOf(s.decisions.AllBy(byAge))
		s.dropDecision(oldest)
	}
}

func (s *State) dropDecision(d decisionRow) {
	s.decisions.Drop(d)
	s.head.decisionBytes -= d.text.Len()
}

func (v View) writeDecisions(out *writer) {
	var body []byte
	var d decision
	for row := range v.decisions.All() {
		var err error
		d, err = row.read()
		out.fail(err)
		if out.err != nil {
			return
		}
		body = out.wire.Append(body[:0], d.fields)
		out.record(recordDecision, body)
	}
}
