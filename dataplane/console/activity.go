package console

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// An activityChart is one of the overview's charts.
type activityChart struct {
	*chart
	ID, Title, Latest string
}

// window returns the period that a page's figures cover, with links to the other one.
func (v *visit) window() (time.Duration, []link) {
	day := v.get("window") == "24h"
	choices := []link{
		choice("Last hour", v.with("window", "1h"), !day),
		choice("Last day", v.with("window", "24h"), day),
	}
	if day {
		return 24 * time.Hour, choices
	}
	return time.Hour, choices
}

func series(ctx context.Context, v *visit, window time.Duration) (*pb.GetSeriesResponse, error) {
	return api(v, rpc.NewIncidentServiceClient).GetSeries(ctx,
		&pb.GetSeriesRequest{Window: durationpb.New(window)})
}

func activityCharts(s *pb.GetSeriesResponse) []activityChart {
	if len(s.GetPoints()) == 0 {
		return nil
	}
	return []activityChart{
		seriesChart(s, "throughput", "Throughput", "Successful jobs per minute", fillOwn, amount,
			func(p *pb.SeriesPoint) float64 { return 60 * p.GetThroughput() }),
		seriesChart(s, "backlog", "Backlog", "Unfinished jobs", fillRest, amount,
			func(p *pb.SeriesPoint) float64 { return float64(p.GetBacklog()) }),
		seriesChart(s, "failure-rate", "Failure rate", "Failed attempts", fillOver,
			func(x float64) string { return amount(x) + " %" },
			func(p *pb.SeriesPoint) float64 { return 100 * p.GetFailureRate() }),
	}
}

// seriesChart shades the steps without data, so that they are not mistaken for zero.
func seriesChart(
	s *pb.GetSeriesResponse, id, title, unit, fill string,
	format func(float64) string, value func(*pb.SeriesPoint) float64,
) activityChart {
	const layout = "15:04"
	points, step := s.GetPoints(), s.GetStep().AsDuration()
	var most float64
	for _, p := range points {
		most = max(most, value(p))
	}
	from := points[0].GetStartTime().AsTime()
	c := newChart(from, points[len(points)-1].GetStartTime().AsTime().Add(step), layout,
		roundUp(most), format)
	c.Label = fmt.Sprintf("%s since %s: at most %s", unit, from.Format(layout), format(most))
	c.Head = []string{"UTC", title}
	out := activityChart{chart: c, ID: id, Title: title, Latest: "No data yet."}
	gapStart := from
	for i, p := range points {
		start := p.GetStartTime().AsTime()
		if p.GetSeconds() == 0 {
			if i+1 == len(points) || points[i+1].GetSeconds() > 0 {
				c.column(fillGap, gapStart, start.Add(step), 0, c.top)
				c.Key = []part{{Fill: fillGap, Name: "no data"}}
			}
			continue
		}
		gapStart = start.Add(step)
		c.column(fill, start, start.Add(step), 0, value(p))
		text := format(value(p))
		out.Latest = unit + ": " + text + " now."
		if p.GetPartial() {
			text += " (incomplete)"
		}
		c.Rows = append(c.Rows, []string{start.Format(layout), text})
	}
	return out
}

func windowName(window time.Duration) string {
	if window > time.Hour {
		return "day"
	}
	return "hour"
}
