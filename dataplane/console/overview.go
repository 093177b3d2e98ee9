package console

import (
	"context"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

type overviewView struct {
	Incident    *pb.Incident // the worst; nil when all is well
	Parties     []partyRow
	Others      []incidentRow
	Nearest     []partyRow
	SelfDelayed []partyRow
	Cells       []cellRow
}

func homePage(ctx context.Context, v *visit) (*page, error) {
	if !v.Operator() {
		return ofTenant(tenantPage)(ctx, v)
	}
	o, err := overview(ctx, v)
	if err != nil {
		return nil, err
	}
	view := &overviewView{SelfDelayed: partyRows(o.GetOwnDoing(), 0), Cells: cellRows(o, nil)}
	p := &page{
		template: "overview", summary: summaryOf(o.GetVerdict()), Title: o.GetVerdict().GetMark(),
		Command: "fairlead top", Live: true, Data: view,
	}
	if len(o.GetIncidents()) > 0 {
		worst := o.GetIncidents()[0]
		view.Incident, view.Parties = worst, partyRows(worst.GetParties(), worst.GetSlots())
		p.offer("Compare mitigations", incidentURL(worst))
	} else {
		view.Nearest = partyRows(o.GetNearest(), 0)
	}
	view.Others = incidentRows(o)[min(1, len(o.GetIncidents())):]
	return p, nil
}

func overview(ctx context.Context, v *visit) (*pb.GetOverviewResponse, error) {
	return api(v, rpc.NewIncidentServiceClient).GetOverview(ctx, &pb.GetOverviewRequest{})
}

func summaryOf(v *pb.Verdict) summary {
	return summary{
		Tone: toneOf(v.GetState()), Mark: v.GetMark(), Headline: v.GetHeadline(), Lead: v.GetLead(),
		Unaffected: v.GetKept(), Notes: v.GetNotes(),
	}
}

func toneOf(s pb.VerdictState) tone {
	return map[pb.VerdictState]tone{
		pb.VerdictState_VERDICT_STATE_KEPT: toneGood,
		pb.VerdictState_VERDICT_STATE_LATE: toneBad,
	}[s]
}

type partyRow struct {
	*pb.Party
	Is    string
	Own   bool // its own backlog or limits cause its waits
	Share bar
	Now   *wait
}

func partyRows(parties []*pb.Party, slots int64) []partyRow {
	rows := make([]partyRow, len(parties))
	var scale time.Duration
	for i, p := range parties {
		r, fill := partyRow{Party: p}, fillRest
		switch p.GetRole() {
		case pb.PartyRole_PARTY_ROLE_CAUSE:
			r.Is, r.Own, fill = "cause", true, fillCause
		case pb.PartyRole_PARTY_ROLE_HARMED:
			r.Is, fill = "affected", fillOwn
		case pb.PartyRole_PARTY_ROLE_OWN_DOING:
			r.Is, r.Own = "delayed by its own backlog or limits", true
		case pb.PartyRole_PARTY_ROLE_UNSPECIFIED:
		}
		r.Share = shareBar(fill, p.GetSlotsHeld(), p.GetSlotsShare(), float64(slots))
		if sloTarget := p.GetPromised().AsDuration(); !r.Own { // a flood would dwarf everybody else
			scale = widen(scale, p.GetWaitNow().AsDuration(), sloTarget)
		}
		rows[i] = r
	}
	for i, p := range parties {
		rows[i].Now = newWait(p.GetWaitNow().AsDuration(), p.GetPromised().AsDuration(), scale)
	}
	return rows
}
