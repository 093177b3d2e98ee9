package authwatch

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

const (
	submit, work = pb.Scope_SCOPE_SUBMIT, pb.Scope_SCOPE_WORK
	day          = 24 * time.Hour
)

// scene is a control plane with the tenants a, b and c, which have API keys of the same names. The
// key org is an organization's, and web, web2, pool and pool2 are the platform's.
type scene struct {
	*Watch

	t     *testing.T
	state *state.State
	now   cell.Instant
}

func newScene(t *testing.T) *scene {
	s := &scene{New(), t, state.New(), cell.InstantOf(time.Unix(1e9, 0))}
	for _, id := range []cell.TenantID{"a", "b", "c"} {
		s.apply(command.CreateTenant{Tenant: id, Time: s.now})
		s.create(command.CreateKey{Key: command.KeyID(id), Tenant: id}, submit)
	}

	s.apply(command.CreateOrganization{Organization: "org", Time: s.now})
	s.create(command.CreateKey{Key: "org", Organization: "org"}, submit)
	for _, suffix := range []command.KeyID{"", "2"} {
		s.create(command.CreateKey{Key: "web" + suffix}, submit)
		s.create(command.CreateKey{Key: "pool" + suffix}, work)
	}
	return s
}

func (s *scene) apply(c command.Command) {
	s.t.Helper()
	if err := s.state.Apply(s.state.View().Index()+1, c).Refused; err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) create(c command.CreateKey, scope pb.Scope) {
	c.Hash, c.Time = sha256.Sum256([]byte(c.Key)), s.now
	c.Permissions = []cell.Permission{cell.Permission(scope)}
	s.apply(c)
}

func (s *scene) pass(d time.Duration) {
	s.now = s.now.Add(d)
	s.Sweep(s.now, s.state.View())
}

func (s *scene) report(r *pb.GatewayReport) [][]byte { return s.Add(s.now, s.state.View(), "g", r) }

func (s *scene) submits(tenant, key string) {
	s.report(&pb.GatewayReport{Submitters: map[string]string{tenant: key}})
}

func (s *scene) works(key string) { s.report(&pb.GatewayReport{WorkerKeys: []string{key}}) }

func (s *scene) rejects(secret string, scope pb.Scope, n int64) [][]byte {
	hash := sha256.Sum256([]byte(secret))
	rows := []*pb.KeyRejections{{Hash: hash[:], Scope: scope, Count: n}}
	return s.report(&pb.GatewayReport{Rejections: rows})
}

// revokes revokes a key, whose holder makes n more calls.
func (s *scene) revokes(key string, scope pb.Scope, n int64) {
	s.apply(command.RevokeKey{Key: command.KeyID(key), Time: s.now})
	s.rejects(key, scope, n)
}

// want checks that the summary starts with a text, or is empty if the text is.
func (s *scene) want(text string) {
	s.t.Helper()
	found := append(s.Problems(s.now, s.state.View()), s.ExpiredCertificates(s.now, nil)...)

	var got strings.Builder
	for _, p := range problem.Summarize(&pb.Health{Problems: found}).GetProblems() {
		severity := strings.TrimPrefix(p.GetSeverity().String(), "SEVERITY_")
		fmt.Fprintln(&got, severity, p.GetSummary(), p.GetCommand())
	}
	if !strings.HasPrefix(got.String(), text) || (text == "" && got.Len() > 0) {
		s.t.Errorf("the summary is %q, want %q", &got, text)
	}
}

func TestHealthyDaysHaveNoProblem(t *testing.T) {
	for name, play := range map[string]func(*scene){
		"a stranger guesses":                 func(s *scene) { s.rejects("guess", submit, 1e6) },
		"a gateway has not heard of the key": func(s *scene) { s.rejects("web", submit, 99) },
		"an operator checks a revocation":    func(s *scene) { s.revokes("web", submit, callsMin-1) },
		"a forgotten script runs alone":      func(s *scene) { s.revokes("a", submit, 1e6) },
		"an organization's forgotten script": func(s *scene) { s.revokes("org", submit, 1e6) },
		"a tenant's own worker is rejected":  func(s *scene) { s.revokes("a", work, 99) },
		"half of the tenants have left": func(s *scene) {
			s.revokes("a", submit, 99)
			s.revokes("b", submit, 99)
			s.submits("c", "c")
			s.submits("d", "web")
		},
		"forgotten scripts run beside their successors": func(s *scene) {
			for _, tenant := range []string{"a", "b", "c"} {
				s.submits(tenant, "web")
				s.revokes(tenant, submit, 99)
			}
		},
		"one worker starts with an old key": func(s *scene) {
			s.works("pool2")
			s.revokes("pool", work, 1)
		},
		"short-lived and customers' keys near their end": func(s *scene) {
			s.create(command.CreateKey{Key: "ci", Expires: s.now.Add(14 * day)}, submit)
			s.create(command.CreateKey{Key: "x", Tenant: "a", Expires: s.now.Add(20 * day)}, submit)
			s.pass(13 * day)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			play(s)
			s.want("")
		})
	}
}

func TestAKeyIsAnnouncedBeforeAndAfterItExpires(t *testing.T) {
	s := newScene(t)
	s.create(command.CreateKey{Key: "k", Description: "the shop", Expires: s.now.Add(90 * day)}, submit)
	s.pass(75 * day)
	s.want("")
	s.pass(day)
	s.want(`WARNING API key "the shop" expires in 14 d. fairlead key create --scope submit`)

	s.pass(14 * day)
	s.want("")
	s.rejects("k", submit, 400)
	s.rejects("k", submit, 11)
	s.want(`CRITICAL API key "the shop" has expired; 411 calls were rejected.`)

	s.submits("a", "web2")
	s.want("WARNING")
	s.pass(recent + 1)
	s.want("")
}

func TestARevokedReaderIsOnlyLogged(t *testing.T) {
	const read = pb.Scope_SCOPE_UNSPECIFIED
	s := newScene(t)
	s.create(command.CreateKey{Key: "laptop"}, pb.Scope_SCOPE_READ)
	s.revokes("laptop", read, 99)
	s.want("")
	if notices := s.Notices(s.now, s.state.View()); len(notices) != 1 {
		t.Errorf("the log gets %v", notices)
	}

	// Nobody decided that this one should stop.
	s.create(command.CreateKey{Key: "chart", Expires: s.now.Add(day)}, pb.Scope_SCOPE_READ)
	s.pass(day)
	s.rejects("chart", read, 99)
	s.want("WARNING API key chart has expired")
}

func TestAWorkersKeyIsNamedUntilTheWorkersAreReplaced(t *testing.T) {
	s := newScene(t)
	s.create(command.CreateKey{Key: "mail", Operations: []cell.Operation{"mail"}}, work)
	s.create(command.CreateKey{Key: "pdf", Operations: []cell.Operation{"pdf"}}, work)
	s.works("mail")
	s.revokes("mail", work, 9)

	s.pass(30 * time.Minute)
	s.works("pdf")
	s.want("CRITICAL API key mail was revoked; 9 calls were rejected. " +
		"fairlead key create --scope work --operation mail")

	s.works("pool")
	s.want("")
	s.pass(10 * time.Minute) // the pool has scaled to zero
	s.want("")
}

func TestAMistakenWorkerIsSoonForgotten(t *testing.T) {
	s := newScene(t)
	s.report(&pb.GatewayReport{Rejections: []*pb.KeyRejections{{Key: "web", Scope: work, Count: 1}}})
	s.want("CRITICAL API key web lacks the scope work; 1 call was rejected. " +
		"fairlead key create --scope submit,work")
	s.pass(recent + 1)
	s.want("")
}

func TestMostTenantsAreLockedOut(t *testing.T) {
	for _, keys := range [][2]string{{"a", "b"}, {"org", "org"}} {
		s := newScene(t)
		s.submits("a", keys[0])
		s.submits("b", keys[1])
		for range 5 {
			s.submits("c", "c")
			s.revokes(keys[0], submit, 3)
			s.revokes(keys[1], submit, 3)
			s.want("WARNING 2 of 3 active tenants cannot submit")

			s.pass(remembered / 2)
			s.want("")
		}
	}
}

func TestExpiredKeysOfMostTenantsAreCritical(t *testing.T) {
	s := newScene(t)
	s.create(command.CreateKey{Key: "ka", Tenant: "a", Expires: s.now.Add(day)}, submit)
	s.create(command.CreateKey{Key: "kb", Tenant: "b", Expires: s.now.Add(day)}, submit)
	s.pass(day)

	s.rejects("ka", submit, 3)
	s.rejects("kb", submit, 3)
	s.want("CRITICAL 2 of 2 active tenants cannot submit")
}

func TestFloodsReachNeitherLogNorMetrics(t *testing.T) {
	s, lines := newScene(t), 0
	series := len(s.Totals())
	for i := range 600 {
		s.revokes("web", submit, 100)
		s.revokes("a", submit, 100)
		if ended := s.rejects(fmt.Sprint("guess", i), submit, 1); len(ended) != 1 {
			t.Fatalf("the gateway learns of %d ended platform keys, want 1", len(ended))
		}

		lines += len(s.Notices(s.now, s.state.View()))
		s.pass(time.Second)
	}

	if lines != 1 || len(s.Totals()) != series || len(s.rejected) != 2 {
		t.Errorf("%d log lines, %d keys, and the totals %v", lines, len(s.rejected), s.Totals())
	}
}

func TestABusyKeyIsStoredOnceAnHour(t *testing.T) {
	s, writes := newScene(t), 0
	for range 180 {
		s.pass(time.Minute)
		s.report(&pb.GatewayReport{UsedKeys: []string{"web", "unknown"}})
		if uses := s.Unsaved(s.state.View()); len(uses) > 0 {
			s.apply(command.RecordKeyUse{Uses: uses, Time: s.now})
			writes++
		}

		k, _ := s.state.View().Key("web")
		if lag := s.now.Sub(New().LastUse(k)); s.LastUse(k) != s.now || lag > storedUseLag {
			t.Fatalf("the last use is %v at %v, and a new leader lags by %v", s.LastUse(k), s.now, lag)
		}
	}
	if writes != 3 {
		t.Errorf("%d writes in three hours", writes)
	}
}

func TestOnlyRunningAgentsHaveExpiredCertificates(t *testing.T) {
	s := newScene(t)
	past := timestamppb.New(s.now.Add(-time.Second).Time())
	never := timestamppb.New(time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC))

	s.report(&pb.GatewayReport{CertificateExpireTime: never})
	s.want("")
	s.report(&pb.GatewayReport{CertificateExpireTime: past})
	s.want("CRITICAL The certificate of g has expired.")
	s.pass(recent + 1)

	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(s.now.Time().Add(-d)) }
	found := s.ExpiredCertificates(s.now, []*pb.Member{
		{Name: "expired", State: "alive", CertificateExpireTime: ago(61 * time.Minute)},
		{Name: "rounded", State: "alive", CertificateExpireTime: ago(59 * time.Minute)},
		{Name: "removed", State: "left", CertificateExpireTime: ago(61 * time.Minute)},
		{Name: "valid", State: "alive", CertificateExpireTime: never},
	})
	if len(found) != 1 || problem.Subject(found[0]).GetAgent() != "expired" {
		t.Errorf("the problems are %v", found)
	}
}

func TestWorkersOfOtherOperationsDoNotHideARevokedKey(t *testing.T) {
	s := newScene(t)
	s.revokes("pool", work, 99)
	s.pass(2 * recent)
	s.works("pool2")
	s.want("")

	unserved := problem.Of(problem.NoWorker, problem.Warning, &pb.ProblemSubject{Operation: "report"})
	found := append(s.Problems(s.now, s.state.View()), unserved)
	if h := problem.Summarize(&pb.Health{Problems: found}); problem.WorkersKey(h) == nil {
		t.Errorf("while jobs have no worker, the summary is %v", h)
	}
}
