package cluster

import (
	"flag"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

var (
	truthSweep = flag.Bool("truth.sweep", false,
		"read all screens at each look, and follow every scene after its repair")
	truthFollow = flag.Duration("truth.follow", 10*time.Minute, "the `time` after a scene's repair")
	truthEvery  = flag.Duration("truth.every", lookEvery, "the `time` between two looks at the status")
	truthShow   = flag.Bool("truth.show", false, "log every screen that the checker reads")
)

// noteEvery is the resolution of a scene's record.
const noteEvery = time.Second

// checker reads the overview throughout a scene, and fails the test if its conditions or its ledgers
// contradict the scene's record. The rules are in truth_rules_test.go. The screens only render the
// overview, so it suffices that they show its conditions.
type checker struct {
	record    *sceneRecord
	console   browser
	incidents rpc.IncidentServiceClient

	// These belong to the goroutine that reads the screens.
	reported map[string]bool // each rule fails once in a scene
	looks    int

	mu   sync.Mutex
	seen []string // the conditions of every overview
}

// screen is the text of a command or a page, on one line.
type screen struct{ name, text string }

// startChecker checks a scene until its test ends. It does nothing on real processes, where a busy
// machine would break the rules' time limits.
func startChecker(r *sceneRecord) *checker {
	c := &checker{record: r, reported: map[string]bool{}}
	if !harness.Simulated(r.t) {
		return c
	}

	conn := r.cluster.Conn("admin")
	c.incidents = rpc.NewIncidentServiceClient(conn.HTTP, conn.URL, conn.Options...)
	c.console = newBrowser(r.t, r.cluster)
	c.console.visit(regexp.MustCompile(`https://\S+`).FindString(r.cluster.CLI(nil, "console")), nil)

	c.updateRecord() // the scene's first event may come at once
	c.repeat(noteEvery, c.updateRecord)
	c.repeat(*truthEvery, c.look)
	return c
}

func (c *checker) updateRecord() {
	c.record.noteWorkers()
	if c.record.stage != nil {
		c.record.stage.noteJobs()
	}
}

func (c *checker) repeat(interval time.Duration, do func()) {
	c.record.running.Go(func() {
		for client.Pause(c.record.t.Context(), interval) == nil {
			do()
		}
	})
}

// look judges the overview. The screens cost more CPU time, so only a sweep reads them each time.
func (c *checker) look() {
	const screensEvery = 4

	o := c.overview()
	if o == nil {
		return
	}
	c.updateRecord() // the overview may know of something that happened since the last update
	c.report(c.record.falsehoods(o), o.String())

	c.mu.Lock()
	for _, p := range o.Conditions {
		c.seen = append(c.seen, p.Summary)
	}
	c.mu.Unlock()

	c.looks++
	if !*truthSweep && c.looks%screensEvery != 0 {
		return
	}

	for _, read := range []func() screen{
		func() screen { return c.command("status") },
		func() screen { return c.command("top") },
		func() screen { return c.command("incident") },
		c.page,
	} {
		before, s, after := c.overview(), read(), c.overview()
		if *truthShow {
			c.record.t.Logf("%s %s: %s", time.Now().UTC().Format(time.TimeOnly), s.name, s.text)
		}
		if before != nil && after != nil && s.text != "" {
			c.report(omissions(before, s, after), s.text)
		}
	}
}

// overview returns nil if the gateway is down or the test has ended.
func (c *checker) overview() *pb.GetOverviewResponse {
	o, _ := c.incidents.GetOverview(c.record.t.Context(), &pb.GetOverviewRequest{})
	if c.record.t.Context().Err() != nil {
		return nil
	}
	return o
}

func (c *checker) report(found []falsehood, source string) {
	for _, f := range found {
		if !c.reported[f.rule] {
			c.reported[f.rule] = true
			c.record.t.Errorf("at %s: %q, but %s:\n%s",
				time.Now().UTC().Format(time.TimeOnly), f.quote, f.rule, source)
		}
	}
}

func (c *checker) command(name string) screen {
	s := screen{name: name}
	out, _ := c.record.cluster.TryCLI(nil, name) // it fails while a cell is down
	s.text = strings.Join(strings.Fields(out), " ")
	return s
}

// page reads the console's overview. Unlike a browser's visit, it may outlast the test.
func (c *checker) page() screen {
	s := screen{name: "the console"}
	req, _ := http.NewRequestWithContext(c.record.t.Context(), http.MethodGet,
		c.record.cluster.Addr()+"/console/", nil)
	resp, err := c.console.Do(req)
	if err != nil {
		return s
	}
	defer resp.Body.Close()

	page, _ := io.ReadAll(resp.Body) // a part of a page must be true as well
	s.text = textOfPage(string(page))
	return s
}

var htmlTag = regexp.MustCompile(`<[^>]*>`)

func textOfPage(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(htmlTag.ReplaceAllString(page, " "))), " ")
}

// wantSaid checks that the conditions have matched a pattern, because silence breaks no rule.
func (c *checker) wantSaid(pattern string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !regexp.MustCompile(pattern).MatchString(strings.Join(c.seen, "\n")) {
		c.record.t.Errorf("the conditions never said %s", pattern)
	}
}

// followInSweep lets the checker see the aftermath of a day.
func (s *stage) followInSweep() {
	if *truthSweep {
		harness.Pause(s.t, *truthFollow)
	}
}
