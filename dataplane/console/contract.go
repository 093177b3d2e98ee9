package console

import (
	"context"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// contractDays is the period of the SLO report.
const contractDays = 30

type contractView struct {
	*pb.GetContractResponse
	Chart *chart
}

// contractPage builds the SLO report, which is worded for the customer.
func contractPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	c, err := api(v, rpc.NewContractServiceClient).GetContract(ctx,
		&pb.GetContractRequest{Days: contractDays})
	if err != nil {
		return nil, err
	}

	return &page{
		template: "contract", Title: "SLO report for " + tenant,
		Data:    contractView{c, daysChart(c.GetDays())},
		Command: command("tenant contract", "", v.get("tenant")),
		Tone:    map[string]tone{"kept": toneGood, "missed": toneBad}[c.GetNow()],
		Mark:    c.GetMark(), Headline: c.GetHeadline(), Lead: c.GetLead(), Gaps: c.GetNotes(),
	}, nil
}

func daysChart(days []*pb.ContractDay) *chart {
	if len(days) == 0 {
		return nil
	}

	const layout = "2 Jan"
	var most int64
	for _, d := range days {
		most = max(most, d.GetLate())
	}

	today := days[len(days)-1].GetStartTime().AsTime()
	c := newChart(today.AddDate(0, 0, -contractDays), today.AddDate(0, 0, 1), layout,
		roundUp(float64(most)), amount)
	c.Label = "Late jobs each day: at most " + display.Number(most)
	c.Head = []string{"Day", "Late jobs", "All jobs"}

	for _, d := range days {
		day, fill := d.GetStartTime().AsTime(), fillRest
		if d.GetHours().GetMissed() > 0 {
			fill = fillOver
		}
		c.column(fill, day, day.AddDate(0, 0, 1), 0, float64(d.GetLate()))
		c.Rows = append(c.Rows,
			[]string{day.Format(layout), display.Number(d.GetLate()), display.Number(d.GetJobs())})
	}
	return c
}
