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

// checker reads an operator's screens throughout a scene, and fails the test if one of them
// contradicts the scene's record. The rules are in truth_rules_test.go.
type checker struct {
	record  *sceneRecord
	console browser

	// These belong to the goroutine that reads the screens.
	reported map[string]bool // each rule fails once in a scene
	looks    int

	mu     sync.Mutex
	status []string // every text of that command
}

// screen is the text of a command or a page, on one line.
type screen struct {
	name, text string
	clock      string // the time of day at which it was requested
}

func newScreen(name string) screen {
	return screen{name: name, clock: time.Now().UTC().Format(time.TimeOnly)}
}

// startChecker checks a scene until its test ends. It does nothing on real processes, where a busy
// machine would break the rules' time limits.
func startChecker(r *sceneRecord) *checker {
	c := &checker{record: r, reported: map[string]bool{}}
	if !harness.Simulated(r.t) {
		return c
	}

	c.console = newBrowser(r.t, r.cluster)
	c.console.visit(regexp.MustCompile(`https://\S+`).FindString(r.cluster.CLI(nil, "console")), nil)

	c.repeat(noteEvery, func() {
		r.noteWorkers()
		if r.stage != nil {
			r.stage.noteJobs()
		}
	})
	c.repeat(*truthEvery, c.look)
	return c
}

func (c *checker) repeat(interval time.Duration, do func()) {
	c.record.running.Go(func() {
		for client.Pause(c.record.t.Context(), interval) == nil {
			do()
		}
	})
}

// look reads the status. The other screens cost more CPU time, so only a sweep reads them each time.
func (c *checker) look() {
	const allEvery = 4

	screens := []screen{c.command("status")}
	c.looks++
	if *truthSweep || c.looks%allEvery == 0 {
		screens = append(screens, c.command("top"), c.page(), c.command("explain"),
			c.command("incident"), c.command("status"))
	}
	if c.record.t.Context().Err() != nil {
		return // the calls were cancelled
	}

	c.mu.Lock()
	c.status = append(c.status, screens[0].text)
	c.mu.Unlock()

	for _, s := range screens {
		if *truthShow {
			c.record.t.Logf("%s %s: %s", s.clock, s.name, s.text)
		}
		c.report(s, c.record.falsehoods(s))
	}
	for _, s := range screens[1:] {
		c.report(s, disagreements(screens[0], s, screens[len(screens)-1]))
	}
}

func (c *checker) report(s screen, found []falsehood) {
	for _, f := range found {
		if !c.reported[f.rule] {
			c.reported[f.rule] = true
			c.record.t.Errorf("at %s, %s says %q, but %s:\n%s", s.clock, s.name, f.quote, f.rule, s.text)
		}
	}
}

func (c *checker) command(name string) screen {
	s := newScreen(name)
	out, _ := c.record.cluster.TryCLI(nil, name) // it fails while a cell is down
	s.text = strings.Join(strings.Fields(out), " ")
	return s
}

// page reads the console's overview. Unlike a browser's visit, it may outlast the test.
func (c *checker) page() screen {
	s := newScreen("the console")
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

// wantSaid checks that the status has matched a pattern, because silence breaks no rule.
func (c *checker) wantSaid(pattern string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !regexp.MustCompile(pattern).MatchString(strings.Join(c.status, "\n")) {
		c.record.t.Errorf("the status never said %s", pattern)
	}
}

// followInSweep lets the checker see the aftermath of a day.
func (s *stage) followInSweep() {
	if *truthSweep {
		harness.Pause(s.t, *truthFollow)
	}
}
