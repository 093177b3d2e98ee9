package ledger

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

const second = time.Second

func at(begin, end float64) Span {
	return Span{time.Duration(begin * float64(second)), time.Duration(end * float64(second))}
}

func applied(when float64) Call { return Call{Span: at(when, when), Effect: Applied} }

// A draft is a history under construction. It begins with one job that ran from 1 s to 2 s.
type draft struct {
	*History
	job  *Job
	acme *Tenant
}

func newDraft() draft {
	d := draft{History: NewHistory(Conditions{Seed: 7, Grace: second, Timed: true})}
	for _, name := range []string{"acme", "globex"} {
		d.Tenants[name] = &Tenant{Name: name, Cell: "cell", Weight: 1}
	}
	d.Shifts = []Shift{{Span: Span{0, Forever}, Slots: 8, Operations: []string{"mail"}}}
	d.acme, d.job = d.Tenants["acme"], d.add("acme", 0.5, at(1, 2))
	return d
}

// add adds a job that succeeds in one run.
func (d draft) add(tenant string, submitted float64, run Span) *Job {
	name := fmt.Sprintf("job-%04d", len(d.Jobs))
	j := &Job{
		Name: name, Tenant: tenant, Operation: "mail", Payload: "p", Attempts: 2,
	}
	j.Submissions = []Submission{{Call: applied(submitted), ID: name}}
	j.Runs = []Run{{
		Span: run, ID: name, Tenant: tenant, Operation: "mail", Payload: "p", Attempt: 1,
		Ending: Returned,
	}}
	j.Views = []View{{Span: at(500, 500), State: Succeeded, Payload: "p"}}
	d.Jobs[name] = j
	return j
}

// end replaces a job's runs by one for each ending, 2 s apart, and sets its outcome.
func end(j *Job, outcome State, endings ...Ending) {
	first := j.Runs[0]
	j.Runs, j.Views[0].State = nil, outcome
	for i, e := range endings {
		r, later := first, time.Duration(2*i)*second
		r.Span, r.Attempt, r.Ending = Span{r.Begin + later, r.End + later}, i+1, e
		j.Runs = append(j.Runs, r)
	}
}

// backlog adds n jobs that are submitted at once, and run one after another in each of the slots.
func (d draft) backlog(tenant string, n, slots int, submitted, length float64) (jobs []*Job) {
	for i := range n {
		begin := submitted + 2 + float64(i/slots)*length
		jobs = append(jobs, d.add(tenant, submitted, at(begin, begin+length)))
	}
	return jobs
}

func (d draft) readHealth(problems ...Problem) {
	for i := range 100 {
		d.Reports = append(d.Reports, Report{Span: at(float64(i), float64(i)), Problems: problems})
	}
}

func probed(promise string) func(draft) {
	return func(d draft) { d.Probes = []Probe{{Promise: promise, Wrong: "a secret"}} }
}

// breaches holds a change that breaks each promise.
var breaches = map[string]func(draft){
	"finished":  func(d draft) { d.job.Views[0].State = Missing },
	"intact":    func(d draft) { d.job.Runs[0].Payload = "another" },
	"justified": func(d draft) { d.job.Views[0].State = Cancelled },
	"one-outcome": func(d draft) {
		d.job.Views = append(d.job.Views, View{Span: at(501, 501), State: "ready"})
	},
	"rejected": func(d draft) { d.job.Submissions[0].Effect = NotApplied },
	"idempotent": func(d draft) {
		d.job.Submissions = append(d.job.Submissions, Submission{Call: applied(3), ID: "another"})
	},
	"listed": func(d draft) { d.acme.Listed = []string{} },
	"retained": func(d draft) {
		d.fillDisk()
		end(d.job, Missing, Fatal)
	},
	"forgotten": func(d draft) { d.job.Retention = time.Minute },
	"prompt": func(d draft) {
		end(d.job, Succeeded, Erred, Returned)
		d.job.Runs[1].Span = at(20, 21)
	},
	"cancelled": func(d draft) { d.job.Cancellations = []Call{applied(1.5)} },
	"stopped": func(d draft) {
		d.job.Runs[0].Span = at(9, 10)
		d.job.Views = []View{{Span: at(1, 1), State: Cancelled}}
	},
	"attempts-limited": func(d draft) { end(d.job, Failed, Erred, Erred, Erred) },
	"attempts-granted": func(d draft) { end(d.job, Failed, Killed, Erred) },
	"advancing": func(d draft) {
		end(d.job, Failed, Throttled)
		d.job.Iterates, d.job.Runs[0].Reached = true, 1
	},
	"own-rejections": func(d draft) {
		d.job.Attempts = 1
		end(d.job, Succeeded, Throttled, Returned)
	},
	"outage-survived": func(d draft) {
		for _, j := range d.backlog("acme", 6, 6, 3, 0.1) {
			end(j, Failed, Throttled, Throttled, Throttled, Throttled)
		}
	},
	"resumed": func(d draft) {
		end(d.job, Succeeded, Erred, Returned)
		d.job.Runs[0].Reached = 1
		d.job.Runs[0].Checkpoints = []Checkpoint{{Span: at(1.4, 1.5), Cursor: 1, Confirmed: true}}
	},
	"not-early": func(d draft) { d.job.Delay = second },
	"timed-out": func(d draft) {
		d.job.Timeout, d.job.Attempts, d.job.Runs[0].Span = second, 1, at(1, 30)
		d.job.Views = []View{{Span: at(1, 30), State: Failed}}
	},
	"quarantined": func(d draft) {
		d.job.Poison = true
		end(d.job, Quarantined, Killed, Killed, Killed, Killed, Killed, Killed, Killed)
	},
	"in-sequence": func(d draft) {
		d.job.Sequence, d.add("acme", 0.6, at(1.5, 3)).Sequence = "s", "s"
	},
	"unique": func(d draft) {
		d.job.Delay = 400 * time.Millisecond
		d.job.UniqueKey, d.add("acme", 0.6, at(1.5, 3)).UniqueKey = "k", "k"
	},
	"after": func(d draft) { d.add("acme", 0.6, at(1.5, 3)).After = d.job.Name },
	"batched": func(d draft) {
		d.job.Batch = "b"
		d.Batches = []Batch{{Name: "b", Tenant: "acme", Closed: applied(1), State: Failed, Total: 1}}
	},
	"notified": func(d draft) { d.job.Webhook = true },
	"scheduled": func(d draft) {
		d.Schedules["s"] = &Schedule{Tenant: "acme", Firings: []Firing{{ID: "a"}, {ID: "b"}}}
	},
	"concurrency": func(d draft) {
		d.acme.RunningMax = 1
		d.add("acme", 0.6, at(1.5, 3))
	},
	"paced": func(d draft) {
		d.Budgets = []Budget{{Name: "b", Operation: "mail", Rate: 1}}
		d.backlog("acme", 8, 8, 1, 1)
	},
	"metered": func(d draft) {
		d.Budgets = []Budget{{Name: "b", Operation: "mail", Rate: 1, Metered: true}}
		d.job.Iterates, d.job.Runs[0].Calls = true, make([]time.Duration, 40)
	},
	"quota": func(d draft) {
		d.acme.Quota = 1
		d.add("acme", 0.6, at(1, 2))
	},
	"admitted": func(d draft) {
		d.job.Submissions = append(d.job.Submissions,
			Submission{Effect: NotApplied, Limited: true})
	},
	"paused": func(d draft) {
		d.acme.Pauses = []Pause{{Set: applied(1), Lifted: applied(9)}}
		d.job.Runs[0].Span = at(5, 6)
	},
	"prioritized": func(d draft) {
		d.add("acme", 1, at(9, 10)).Priority = time.Hour
		d.job.Runs[0].Span = at(5, 6)
	},
	"floor": func(d draft) {
		d.backlog("globex", 24, 8, 1, 20)[7].Runs[0].Begin += second
		d.add("acme", 5, at(23, 24))
	},
	"shared": func(d draft) {
		d.backlog("acme", 300, 7, 1, 0.5)
		d.backlog("globex", 60, 1, 1, 0.5)
	},
	"reported": func(d draft) {
		d.Shifts[0].Begin, d.job.Runs[0].Span = 40*second, at(41, 42)
		d.readHealth()
	},
	"throttling-reported": func(d draft) {
		for _, j := range d.backlog("acme", 6, 1, 3, 3) {
			end(j, Succeeded, Throttled, Throttled, Returned)
		}
		d.readHealth(Problem{Kind: "throttled", Names: []string{"another"}})
	},
	"moved": func(d draft) { d.Moves = []Move{{Tenant: "acme", State: "seeding"}} },
	"at-most-once": func(d draft) {
		d.job.AtMostOnce = true
		end(d.job, Succeeded, Killed, Returned)
	},
	"leases-kept": func(d draft) {
		d.Disturbances = []Disturbance{{Span: at(1, 9), Graceful: true}}
		d.job.Views[0].Losses = 1
	},
	Matched:    probed(Matched),
	Configured: probed(Configured),
	Accounted:  probed(Accounted),
	Durable:    probed(Durable),
	Unchanged:  probed(Unchanged),
	Selective:  probed(Selective),
	BackedOff:  probed(BackedOff),
	Private:    probed(Private),
	Discreet:   probed(Discreet),
	Encrypted:  probed(Encrypted),
	Erased:     func(d draft) { d.acme.Deletion = new(applied(9)) },
}

func TestBrokenPromisesAreFound(t *testing.T) {
	if v := Check(newDraft().History); len(v.Breaches) > 0 {
		t.Fatalf("a faultless history has breaches: %v", v.Breaches)
	}
	for _, p := range Promises() {
		if breaches[p.Name] == nil {
			t.Errorf("add a history that breaks the promise %q", p.Name)
			continue
		}
		d := newDraft()
		breaches[p.Name](d)
		if v := Check(d.History); v.Broken[p.Name] == 0 {
			t.Errorf("the breach of %q was not found, only %v", p.Name, v.Broken)
		}

		d.Timed = false
		if found := Check(d.History).Broken[p.Name] > 0; found == p.Timed {
			t.Errorf("without a reliable clock, the breach of %q was found: %t", p.Name, found)
		}
		if _, err := os.Stat("../../docs/" + p.Page); err != nil {
			t.Errorf("the page of %q: %v", p.Name, err)
		}
	}
}

func TestOnlyALostLeaseExcusesARepeatedRun(t *testing.T) {
	for _, test := range []struct {
		name    string
		fault   Disturbance
		excused bool
	}{
		{
			"the worker is cut off",
			Disturbance{Span: at(1.5, 9), Worker: "w", LosesLeases: true},
			true,
		},
		{
			"another worker is cut off",
			Disturbance{Span: at(1.5, 9), Worker: "x", LosesLeases: true},
			false,
		},
		{
			"the worker is cut off later",
			Disturbance{Span: at(20, 29), Worker: "w", LosesLeases: true},
			false,
		},
		{"the cell elects a leader", Disturbance{Span: at(1.5, 9)}, false},
	} {
		d := newDraft()
		end(d.job, Succeeded, Returned, Returned)
		d.job.Runs[0].Worker, d.Disturbances = "w", []Disturbance{test.fault}
		if v := Check(d.History); (len(v.Breaches) == 0) != test.excused {
			t.Errorf("%s: the breaches are %v", test.name, v.Broken)
		}
	}
}

func TestBreachTellsTheSeedAndTheStory(t *testing.T) {
	d := newDraft()
	breaches["resumed"](d)
	d.Disturbances = []Disturbance{{Span: at(1.45, 9), What: "kill the leader"}}

	rest := Check(d.History).Breaches[0].String()
	for _, want := range []string{
		"seed 7", `"resumed"`, "job-0000", "submit: applied", "attempt 1 starts", "kill the leader",
		"checkpoint 1, confirmed true", "attempt 1 failed", "attempt 2 starts", "seen as succeeded",
	} {
		_, after, found := strings.Cut(rest, want)
		if !found {
			t.Fatalf("%q does not follow in:\n%s", want, rest)
		}
		rest = after
	}
}

func TestFares(t *testing.T) {
	d := newDraft()
	end(d.add("acme", 1, at(11, 12)), Failed, Erred, Erred)
	end(d.add("acme", 1, at(2, 3)), Missing, Fatal)
	d.Disturbances = []Disturbance{{Span: at(4, 7.95)}}
	d.Reports = []Report{{Problems: []Problem{{Names: []string{"mail"}}}}, {}}

	want := Fare{
		Tenant: "acme", Jobs: 3, Unsuccessful: Tally{2: 2}, EvictedFailures: Tally{2: 1},
		Calls: 4, Wasted: 3, Waits: Waits{6 * second}, Reports: 1,
	}
	if got := Fares(d.History); fmt.Sprint(got) != fmt.Sprint([]Fare{want}) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
