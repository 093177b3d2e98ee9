package problem

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// ForecastTime words a time in a forecast as a delay. A time of day would soon be in the past, and
// would be wrong for a mitigation that is applied later.
func ForecastTime(from, at time.Time) string {
	delay := max(time.Second, at.Sub(from).Round(time.Second))
	if delay >= 5*time.Minute {
		delay = delay.Round(time.Minute)
	}
	return "after about " + display.Duration(delay)
}

// UnderstatesWait reports whether a mitigation's forecast has a longest wait below one that an
// affected tenant has already had. Such a figure is not shown.
func UnderstatesWait(report *pb.GetIncidentResponse, m *pb.Remedy) bool {
	waitedLonger := func(p *pb.Party) bool {
		return p.GetRole() == pb.PartyRole_PARTY_ROLE_HARMED &&
			p.GetWaitLongest().AsDuration() > m.GetWaitLongest().AsDuration()
	}
	return report.GetForecast() &&
		slices.ContainsFunc(report.GetIncident().GetParties(), waitedLonger)
}
