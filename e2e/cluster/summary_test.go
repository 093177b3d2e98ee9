package cluster

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// These tests play the days of summary_days_test.go, and judge the health summary by what the
// application saw.

const (
	// calmFor is how long the cells see the usual load before anything happens.
	calmFor = 15 * time.Second
	// noticeWithin limits the time until a warning begins, and until it ends after its cause.
	noticeWithin = 2 * time.Minute
	lookEvery    = 5 * time.Second
)

func TestSummaryIsNotGreenInAnIncident(t *testing.T) {
	t.Parallel()
	for name, d := range incidentDays() {
		t.Run(name, func(t *testing.T) { simulated.Run(t, d.playIncident) })
	}
}

func TestSummaryStaysGreenOnAHealthyDay(t *testing.T) {
	t.Parallel()
	for name, d := range healthyDays() {
		t.Run(name, func(t *testing.T) { simulated.Run(t, d.playHealthy) })
	}
}

func (d day) start(t *testing.T) (*stage, func() *pb.GetOverviewResponse) {
	var s *stage
	if d.crowd != nil {
		s = d.crowd.start(t, d.env)
	} else {
		s = newStage(t, d.env)
	}

	conn := s.Conn("admin")
	s.incidents = rpc.NewIncidentServiceClient(conn.HTTP, conn.URL, conn.Options...)
	overview := func() *pb.GetOverviewResponse {
		o, err := s.incidents.GetOverview(t.Context(), &pb.GetOverviewRequest{})
		noError(t, err)
		return o
	}

	harness.Pause(t, calmFor)
	if customers, reasons := s.suffering(); customers > 0 || !isGreen(overview()) {
		t.Fatalf("the day begins with %d affected customers %v:\n%s", customers, reasons, s.run("top"))
	}

	s.checker = startChecker(s.record)
	s.locked(func() { s.deploy = d.deploy })
	if d.begin != nil {
		d.begin(s)
	}
	return s, overview
}

func isGreen(o *pb.GetOverviewResponse) bool {
	return o.GetVerdict().GetState() == pb.VerdictState_VERDICT_STATE_KEPT
}

func (d day) playIncident(t *testing.T) {
	s, overview := d.start(t)
	says := regexp.MustCompile(d.says)
	s.await("most customers suffer, and the summary says "+d.says, func() bool {
		customers, reasons := s.suffering()
		isRejection := d.reason == strings.ToUpper(d.reason) && d.reason != ""
		if 2*customers <= len(stageTenants) || (isRejection && !reasons[d.reason]) {
			return false
		}
		o := overview()
		return !isGreen(o) && says.MatchString(o.GetVerdict().GetHeadline())
	})

	s.wantEverywhere(false, says)
	if isDelay := d.reason != strings.ToUpper(d.reason); isDelay {
		s.wantDelayShown(d.reason)
	}
	if d.check != nil {
		d.check(s)
	}

	s.locked(func() { s.deploy = nil })
	if d.end != nil {
		d.end(s)
	}
	s.await("the warning has ended", func() bool { return isGreen(overview()) })
	s.followInSweep()
}

func (d day) playHealthy(t *testing.T) {
	s, overview := d.start(t)
	for range cmp.Or(d.lasts, time.Minute) / lookEvery {
		harness.Pause(t, lookEvery)
		if customers, reasons := s.suffering(); 2*customers > len(stageTenants) {
			t.Fatalf("the day is not healthy for %d customers: %v", customers, reasons)
		}
		if !isGreen(overview()) {
			t.Fatalf("the summary is not green:\n%s", s.run("top"))
		}
	}

	s.wantEverywhere(true, regexp.MustCompile(""))
	if out := s.run("status -o wide"); !regexp.MustCompile(d.says).MatchString(out) {
		t.Errorf("status does not say %s:\n%s", d.says, out)
	}
	s.followInSweep()
}

func (s *stage) await(what string, done func() bool) {
	s.t.Helper()
	began := time.Now()
	for ; !done(); harness.Pause(s.t, lookEvery) {
		if time.Since(began) > noticeWithin {
			customers, reasons := s.suffering()
			s.t.Fatalf("want that %s; %d customers suffer %v:\n%s", what, customers, reasons, s.run("top"))
		}
	}
	s.t.Logf("after %v, %s", time.Since(began).Round(time.Second), what)
}

// wantEverywhere checks that the commands, the console and the alerts' metrics agree.
func (s *stage) wantEverywhere(green bool, says *regexp.Regexp) {
	s.t.Helper()
	for _, command := range []string{"status", "top"} {
		out, _ := s.TryCLI(nil, command) // it fails while a cell is down
		if strings.HasPrefix(out, "✓") != green || !says.MatchString(out) {
			s.t.Errorf("%s disagrees:\n%s", command, out)
		}
		screen, _, _ := strings.Cut(out, "Error:")
		if command == "status" && strings.Count(screen, "\n") > 25 {
			s.t.Errorf("the status is too long:\n%s", out)
		}
	}

	if out, ok := s.check(); ok != green || !says.MatchString(out) {
		s.t.Errorf("status --check disagrees:\n%s", out)
	}
	if out, _ := s.TryCLI(nil, "status", "-o", "json"); strings.Contains(out, "STATE_KEPT") != green {
		s.t.Errorf("the JSON disagrees:\n%s", out)
	}

	// An incident has a finding instead of the summary's sentence.
	out := s.run("explain")
	warns := strings.Contains(out, "Problem:") || strings.Contains(out, "active tenant")
	if (green && warns) || (!green && !warns && !strings.Contains(out, "Jobs:")) {
		s.t.Errorf("explain disagrees:\n%s", out)
	}

	page := s.consolePage()
	if strings.Contains(page, "No SLO breach for") != green || !says.MatchString(page) {
		s.t.Errorf("the console disagrees:\n%s", page)
	}
	if s.alerts() == green {
		s.t.Error("the alerts disagree")
	}
}

// check returns the output of status --check, and whether it succeeded.
func (s *stage) check() (sentence string, green bool) {
	out, err := s.TryCLI(nil, "status", "--check")
	return out, err == nil
}

// consolePage returns the text of the console's overview.
func (s *stage) consolePage() string {
	operator := newBrowser(s.t, s.Cluster)
	operator.visit(regexp.MustCompile(`https://\S+`).FindString(s.run("console")), nil)
	return textOfPage(operator.visit(s.Addr()+"/console/", nil))
}

// alerts reports whether the metrics meet the condition of FairleadMostTenantsAffected, or show a
// problem that has another alert.
func (s *stage) alerts() bool {
	var text strings.Builder
	for _, address := range s.metrics {
		text.WriteString(newBrowser(s.t, s.Cluster).visit("http://"+address+"/metrics", nil))
	}
	sum := func(series string) (total float64) {
		pattern := regexp.MustCompile(`(?m)^fairlead_health_` + series + `.* (\S+)$`)
		for _, m := range pattern.FindAllStringSubmatch(text.String(), -1) {
			value, err := strconv.ParseFloat(m[1], 64)
			noError(s.t, err)
			total += value
		}
		return total
	}

	affected := sum("tenants_affected")
	most := 2*affected > sum("tenants_active") &&
		(affected > 1 || sum(`tenants_affected.*own_limit="false"`) > 0)
	notes := sum(`problem\{.*kind="(?:rejections|operation_floods)"`)
	return most || sum(`problem\{`) > notes
}

// wantDelayShown checks that explain gives the reason, and that the console's figure and chart have
// the late jobs.
func (s *stage) wantDelayShown(reason string) {
	if out := s.run("explain"); !strings.Contains(out, "("+reason+")") {
		s.t.Errorf("explain does not give the reason %s:\n%s", reason, out)
	}
	if page := s.consolePage(); !regexp.MustCompile(`SLOs breached [3-5]`).MatchString(page) {
		s.t.Errorf("the console does not count the late tenants:\n%s", page)
	}

	harness.Pause(s.t, lookEvery)
	series, err := s.incidents.GetSeries(s.t.Context(),
		&pb.GetSeriesRequest{SlotsWindow: durationpb.New(10 * time.Minute)})
	noError(s.t, err)
	points := series.GetSlots().GetPoints()
	w := points[len(points)-1].GetInteractive()
	if w.GetWait().AsDuration() <= w.GetTarget().AsDuration() {
		s.t.Errorf("the chart of all tenants ends with the wait %v", w)
	}
}
