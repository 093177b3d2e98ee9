package cluster

import (
	"regexp"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// day is something that happens to a [stage].
type day struct {
	// reason is the rejection that the application must see, or the delay that explain must give.
	reason string
	// says is a pattern for the headline of an incident, or for the status of a healthy day.
	says string
	// lasts is the length of a healthy day. The default is a minute.
	lasts time.Duration
	// crowd adds small tenants before the day begins. It may be nil.
	crowd *crowd

	env               []string       // of the control plane
	deploy            func(*invoice) // is rolled back at the end
	begin, check, end func(*stage)
}

func byCommand(commands string) func(*stage) { return func(s *stage) { s.run(commands) } }

func withNewKey(flags string) func(*stage) { return func(s *stage) { s.useKey(flags) } }

// planMistake is a day on which the plan gets a setting that is far too low.
func planMistake(reason, flag, value, says string) day {
	return day{
		reason: reason, says: says,
		begin: byCommand("plan update pro " + flag + " " + value),
		end:   byCommand("plan update pro " + flag + " none"),
	}
}

func wantOneFinding(s *stage) {
	if out := s.run("explain"); strings.Count(out, "Jobs:") != 1 {
		s.t.Errorf("want one finding:\n%s", out)
	}
}

func wantStatus(pattern string) func(*stage) {
	return func(s *stage) {
		if out := s.run("status"); !regexp.MustCompile(pattern).MatchString(out) {
			s.t.Errorf("the status does not match %s:\n%s", pattern, out)
		}
	}
}

// incidentDays returns the days on which most tenants are late or cannot submit.
func incidentDays() map[string]day {
	const late, rejected = `jobs of \w+ and \d other tenants are late, .* They wait `, "active tenants? cannot submit: .*"
	lowCap := planMistake("running_cap", "--running-max", "1", late+"at the tenant's limit of running")
	lowCap.check = wantStatus(`for acme and 4 others on plan pro, the running cap was reached`)

	return map[string]day{
		"a lowered cap": lowCap,
		"one concurrency key": {
			reason: "concurrency_key", check: wantOneFinding,
			says: late + "for the concurrency key account-None",
			deploy: func(in *invoice) {
				in.ConcurrencyKeys = []*pb.ConcurrencyKey{{Key: "account-None", Max: 1}}
			},
		},
		"a forgotten pause": {
			reason: "operation_paused", says: late + "because an operator has paused invoice",
			begin: byCommand("operation pause invoice"), end: byCommand("operation resume invoice"),
		},
		"a small budget": {
			reason: "budget", says: late + "for the budget tax",
			begin: func(s *stage) {
				s.CLI(nil, "budget", "create", "tax", "--shared-limit", "5/m per tenant",
					"--operation", "invoice")

				// The budget is reported at once. Its burst lasts 10 s, jobs are late after 5 s more,
				// and the console counts a tenant 15 s after that.
				harness.Pause(s.t, 40*time.Second)
			},
			end: byCommand("budget delete tax --yes"),
		},
		"no worker": {
			reason: "no_worker", says: "No worker is connected", check: wantStatus(`\A▲ 1 problem `),
			begin: func(s *stage) { s.stopWorker() },
			end:   func(s *stage) { s.startWorker(stageSlots) },
		},

		"a quota": planMistake("QUOTA", "--quota", "jobs=3,per=day",
			rejected+"on plan pro are rejected with QUOTA"),
		"a rate limit": planMistake("SUBMIT_RATE", "--submit-rate", "5/m", rejected+"SUBMIT_RATE"),
		"a pause that rejects": {
			reason: "PAUSED", says: rejected + "PAUSED",
			begin: byCommand("tenant pause TENANT --reject"), end: byCommand("tenant resume TENANT"),
		},
		"a forgotten drain": {
			reason: "CELL_DRAINING", says: "3 of 5 " + rejected + "CELL_DRAINING",
			begin: byCommand("cell drain cell-a"), end: byCommand("cell undrain cell-a"),
		},
		"an invalid field": {
			reason: "BAD_FIELD", says: rejected + "BAD_FIELD",
			deploy: func(in *invoice) { in.Operation = "" },
		},
		"a request rate": {
			reason: "REQUEST_RATE", says: rejected + "REQUEST_RATE",
			begin: func(s *stage) {
				s.run("plan update pro --request-rate 1 --request-burst 1")
				for _, tenant := range stageTenants[:3] {
					s.every(time.Second/3, func() { s.submit(tenant, forTomorrow) })
				}
			},
			end: byCommand("plan update pro --request-rate none --request-burst none"),
		},
		"a lost header": {
			reason: "TENANT_MISSING", says: "name no valid tenant are rejected with TENANT_MISSING",
			deploy: func(in *invoice) { in.tenant = "" },
		},
		"the limit on sign-ups": {
			reason: "FIRST_USE_TENANTS_MAX", says: rejected + "FIRST_USE_TENANTS_MAX",
			env:    []string{"FAIRLEAD_AGENT_FIRST_USE_TENANTS_MAX=5"},
			deploy: func(in *invoice) { in.tenant += in.Labels["number"] },
		},
		"a full disk": {
			reason: "DISK_FREE_BYTES_MIN", says: "cell-a rejects new jobs",
			begin: func(s *stage) { s.Replicas("cell-a")[0].SetDisk(1) },
			end:   func(s *stage) { s.Replicas("cell-a")[0].SetDisk(0) },
		},

		"an expired API key": {
			reason: "UNAUTHENTICATED", says: "API key .* expired",
			begin: withNewKey("--scope submit --lifetime 10s"), end: withNewKey("--scope submit"),
		},
		"a missing scope": {
			reason: "SCOPE_MISSING", says: "API key .* scope",
			begin: withNewKey("--scope read"), end: withNewKey("--scope submit"),
		},
		"an expired certificate": {
			says: "certificate",
			begin: func(s *stage) {
				s.issueCertificate(20 * time.Second)
				s.every(lookEvery, s.transport.CloseIdleConnections)
			},
			end: func(s *stage) { s.issueCertificate(365 * 24 * time.Hour) },
		},
	}
}

func forTomorrow(in *invoice) { in.Delay = durationpb.New(24 * time.Hour) }

// burst submits reports for each of the tenants at once.
func (s *stage) burst(jobs int, class pb.Class, tenants ...string) {
	for range jobs {
		for _, tenant := range tenants {
			s.submit(tenant, func(in *invoice) { in.Operation, in.Class = "report", class })
		}
	}
}

func nobodyIsAwake(in *invoice) { in.skip = true }

// healthyDays returns the days that resemble an incident, and are none.
func healthyDays() map[string]day {
	flood := func(s *stage) { s.burst(600, pb.Class_CLASS_INTERACTIVE, "hooli") }
	return map[string]day{
		"a flood":          {says: "except for hooli", begin: flood},
		"a flood at night": {says: "except for hooli", begin: flood, deploy: nobodyIsAwake},
		"a rejected flood at night": {
			says: "jobs of hooli were rejected", deploy: nobodyIsAwake,
			begin: func(s *stage) {
				s.run("plan update pro --submit-rate 10/m")
				s.every(time.Second/2, func() { s.burst(1, pb.Class_CLASS_INTERACTIVE, "hooli") })
			},
		},
		"a nightly batch": {
			begin: func(s *stage) { s.burst(30, pb.Class_CLASS_BATCH, stageTenants...) },
		},
		"a nightly batch under caps": {
			says: "except for .* and other tenants", deploy: nobodyIsAwake, lasts: 2 * time.Minute,
			begin: func(s *stage) {
				s.run("plan update pro --running-max 1")
				s.burst(50, pb.Class_CLASS_BATCH, stageTenants...)
			},
		},
		"a nightly batch under a rate limit": {
			says: "SUBMIT_RATE", deploy: nobodyIsAwake,
			begin: func(s *stage) {
				s.run("plan update pro --submit-rate 20/m --submit-burst 2")
				s.every(time.Second, func() { s.burst(1, pb.Class_CLASS_BATCH, stageTenants...) })
			},
		},
		// They are all the tenants of cell-b.
		"free tenants at their limits": {
			says: "QUOTA",
			begin: byCommand("tenant update initech --quota jobs=3,per=day;" +
				"tenant update umbrella --running-max 1"),
		},
		"a stranger at night": {
			says:   "UNAUTHENTICATED",
			deploy: func(in *invoice) { in.customer, in.key = "stranger", "invalid" },
		},
		"a customer who invents tenants": {
			says: "NOT_FOUND",
			begin: func(s *stage) {
				s.run("organization create group")
				key := s.createKey("--organization group --scope submit")
				s.every(time.Second, func() {
					s.submit("group", func(in *invoice) { in.key, in.tenant = key, in.Labels["number"] })
				})
			},
		},
	}
}
