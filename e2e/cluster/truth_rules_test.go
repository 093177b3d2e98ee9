package cluster

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// This file holds the rules by which a [checker] judges a screen.

const (
	// present is how long ago a statement in the present tense may last have been true, and past is
	// the same for the past tense.
	present, past = 90 * time.Second, 24 * time.Hour
	// steadyAfter is how long the totals may lag behind the fleet.
	steadyAfter = 10 * time.Second
)

// falsehood is a part of a screen, and the rule that it breaks.
type falsehood struct{ quote, rule string }

// claim is a statement that is true only if a fact of the record has held within some time. The fact
// may refer to the pattern's groups.
type claim struct {
	pattern *regexp.Regexp
	fact    string
	within  time.Duration
}

func claims(fact string, within time.Duration, patterns ...string) (all []claim) {
	for _, p := range patterns {
		all = append(all, claim{regexp.MustCompile(p), fact, within})
	}
	return all
}

// Advice counts as a statement in the present tense that the advice is needed.
var (
	workerClaims = slices.Concat(
		claims(workersDead, present, `have died or are hung`, `replace any that are gone`),
		claims(workersDead, past, `died or (hung|stopped)`, `Silent workers`, `with dead workers`),
		claims(workersFewer, present, `lost workers and is down`, `Replace the workers of`),
		claims(workersFewer, past, `cell-\w lost workers`, `workers stopped, and too few`),
		claims(workersNone, present, `no worker is connected`),
	)

	jobClaims = slices.Concat(
		claims("unoffered $1", present, `No worker in \S+ runs (\w+)`, `No worker offers (\w+)`),
		claims("an operation has no worker", present, `Start a worker for`),
		claims("late $1", present, `Jobs of (\w+)(?: and other tenants)? are late`, `(\w+) is delayed:`),
		claims("victim $1", present, `; (\w+)(?: and \w+(?: others)?)? miss(?:es its| their) SLO`),
		claims("backlog $1", present, `(\w+) has a backlog and is limited`, `A backlog in (\S+) holds`,
			`(cell-\w) (?:has more work than|is recovering|has too few slots)`,
			`Add workers (?:that offer \w+ )?to (cell-\w)`, `Slots pass to (cell-\w)`,
			`more workers? in (cell-\w): (?:SLOs|this helps)`),
		claims("failing $1", present, `(\w+) is failing for`),
		claims(workerBroken, present, `Worker (\S+) is slowed`, `Stop worker (\S+),`,
			`Worker (\S+) fails`),
		claims("submissions are rejected", present, `tenants? cannot submit`, `rejects new jobs`),
		claims("a cell lost its leader", past, `cell-\w had no leader`),
		claims(tenantMoving, present, `A migration holds up`, `ends when the migration does`),
		claims(jobsSlow, present, `runs far longer than usual`, `take far longer than usual`,
			`hangs and is limited`, `Slow jobs of \w+ hold`, `Check the handler of`),
		claims(jobsMayHang, present, `Check whether the running jobs hang`),
	)
)

var (
	slotTotal   = regexp.MustCompile(`of ([\d,]+) (?:slots? (?:is|are) in use|on \d+ workers?|\(shared\))`)
	partOfWhole = regexp.MustCompile(` (\d[\d,.]*) of (\d[\d,]*(?:\.\d+)?)`)
	forecast    = regexp.MustCompile(`(?:are met again at about|the incident by) (\d\d:\d\d)(:\d\d)?`)
	breaches    = regexp.MustCompile(`(\d+) SLOs? breached for`)
	moreWorkers = regexp.MustCompile(`(\d+) more workers? in \S+: (?:SLOs|this helps)`)
)

func (s screen) green() bool { return strings.Contains(s.text, "No SLO breach for") }

// find returns the first group of a pattern's first match, or the empty string.
func (s screen) find(pattern *regexp.Regexp) string {
	if m := pattern.FindStringSubmatch(s.text); m != nil {
		return m[1]
	}
	return ""
}

// falsehoods returns the statements of a screen that the record contradicts.
func (r *sceneRecord) falsehoods(s screen) []falsehood {
	found := slices.Concat(r.falseClaims(s, workerClaims), r.falseFigures(s), pastForecasts(s))
	if breaches.MatchString(s.text) && strings.Contains(strings.ToLower(s.text), "nothing is wrong") {
		found = append(found, falsehood{"nothing is wrong", "it also reports a breach"})
	}
	if r.stage == nil {
		return found
	}

	if name := r.stage.uselessCell(); name != "" && s.green() {
		found = append(found, falsehood{"No SLO breach", name + " rejects or fails its jobs"})
	}
	return append(found, r.falseClaims(s, jobClaims)...)
}

func (r *sceneRecord) falseClaims(s screen, all []claim) (found []falsehood) {
	for _, c := range all {
		for _, at := range c.pattern.FindAllStringSubmatchIndex(s.text, -1) {
			fact := string(c.pattern.ExpandString(nil, c.fact, s.text, at))
			if !r.held(fact, c.within) {
				rule := fmt.Sprintf("the record of the last %v lacks %q", c.within, fact)
				found = append(found, falsehood{s.text[at[0]:at[1]], rule})
			}
		}
	}
	return found
}

func (r *sceneRecord) falseFigures(s screen) (found []falsehood) {
	for _, m := range partOfWhole.FindAllStringSubmatch(s.text, -1) {
		if figure(m[1]) > figure(m[2]) {
			found = append(found, falsehood{m[0], "no part exceeds its whole"})
		}
	}

	if r.held(fleetChanging, steadyAfter) {
		return found
	}

	slots := r.slots()
	for _, m := range slotTotal.FindAllStringSubmatch(s.text, -1) {
		if int(figure(m[1])) != slots {
			found = append(found, falsehood{m[0], fmt.Sprintf("the fleet has %d slots", slots)})
		}
	}
	return found
}

func figure(text string) float64 {
	n, _ := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64) // the patterns match numbers
	return n
}

// pastForecasts compares times of day as text. A simulated scene begins at noon, and is short.
func pastForecasts(s screen) (found []falsehood) {
	for _, m := range forecast.FindAllStringSubmatch(s.text, -1) {
		if promised := m[1] + m[2]; promised < s.clock[:len(promised)] {
			found = append(found, falsehood{m[0], "that time has passed"})
		}
	}
	return found
}

// disagreements compares a screen with the status, where that was the same before and after it.
func disagreements(before, s, after screen) (found []falsehood) {
	for _, pattern := range []*regexp.Regexp{slotTotal, breaches, moreWorkers} {
		want, got := before.find(pattern), s.find(pattern)
		if want != "" && got != "" && got != want && want == after.find(pattern) {
			found = append(found, falsehood{got, fmt.Sprintf("the status says %q", want)})
		}
	}

	if s.green() && before.text != "" && !before.green() && !after.green() {
		found = append(found, falsehood{"No SLO breach", "the status is not green"})
	}
	return found
}

// Most rules never fire in a passing scene, so each is shown a false screen here.
func TestTheCheckerRejectsFalseScreens(t *testing.T) {
	r := newSceneRecord(t, nil)
	r.workers = []*sceneWorker{{slots: 16}}
	r.lastTrue[workersDead] = time.Now().Add(-2 * present)
	r.note("backlog cell-a", true)

	r.stage = &stage{record: r}
	for _, ago := range []time.Duration{time.Second, 40 * time.Second} {
		r.stage.sent = append(r.stage.sent, &invoice{at: time.Now().Add(-ago), rejection: "PAUSED"})
	}

	for text, isFalse := range map[string]bool{
		"Workers of cell-a died or hung":              false,
		"Workers of cell-a have died or are hung":     true,
		"met; 9 of 16 slots are in use":               false,
		"met; 9 of 14 slots are in use":               true,
		"met; 17 of 16 slots are in use":              true,
		"Add workers to cell-a":                       false,
		"Add workers to cell-b":                       true,
		"SLOs are met again at about 11:59:30":        true,
		"SLOs are met again at about 12:00:30":        false,
		"60 SLOs breached for 5 s. Nothing is wrong.": true,
		"No SLO breach for 5 min":                     true,
	} {
		if found := r.falsehoods(screen{text: text, clock: "12:00:00"}); (len(found) > 0) != isFalse {
			t.Errorf("%q: found %v", text, found)
		}
	}

	status := screen{text: "2 SLOs breached for 5 s"}
	if disagreements(status, screen{text: "3 SLOs breached for 5 s"}, status) == nil {
		t.Error("two screens may disagree")
	}
}
