package outbox

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// No part of a password appears in errors or logs, whatever its syntax.
func FuzzPasswordStaysHidden(f *testing.F) {
	for _, middle := range []string{
		"", "@", "/", "?a=", "#", "%", " ", "@h/", ":", "\n", "=", "%40",
	} {
		f.Add(middle)
	}
	f.Fuzz(func(t *testing.T, middle string) {
		if parameterWithAt.MatchString(middle) {
			t.Skip("the rest is the value of a parameter")
		}
		const part = "31337"
		for _, scheme := range []string{"postgres://", "postgresql+psycopg://", ""} {
			cfg, err := parseDatabase(scheme + "app:" + part + middle + part +
				"@db/shop?sslmode=disable")
			shown := fmt.Sprint(err)
			if err == nil {
				c := cfg.ConnConfig
				shown = fmt.Sprintln(c.Host, c.Port, c.User, c.Database, c.RuntimeParams)
			}
			if strings.Contains(shown, part) {
				t.Errorf("with %q, this would be shown: %s", scheme, shown)
			}
		}
	})
}

func TestURLsOfPsql(t *testing.T) {
	for query, accepted := range map[string]bool{
		"keepalives=1&keepalives_idle=30&tcp_user_timeout=5000":    true,
		"gssencmode=disable&sslcompression=0":                      true,
		"fallback_application_name=shop&load_balance_hosts=random": true,
		"hostaddr=127.0.0.1&ssl_min_protocol_version=TLSv1.3":      true,
		"user=app@shop&password=p@ss":                              true,
		"gssencmode=require":                                       false,
		"sslcertmode=&keepalives=1":                                true,
		"sslcrl=revoked.pem":                                       false,
		"ssl_min_protocol_version=SSLv3":                           false,
		"hostaddr=db":                                              false,
	} {
		table, err := Open(t.Context(), "postgres://localhost:5432/shop?"+query, "outbox", true)
		if (err == nil) != accepted {
			t.Errorf("%s: %v", query, err)
		}
		if err != nil {
			continue
		}
		if sent := table.pool.Config().ConnConfig.RuntimeParams; len(sent) != 2 {
			t.Errorf("%s: the server would get %v", query, sent)
		}
		table.Close()
	}
}

// Templates leave a setting empty if its variable is not set.
func TestEmptyCertificateModeIsTheDefault(t *testing.T) {
	for _, database := range []string{
		"postgres://db/shop", "postgres://db/shop?sslcertmode=", "sslcertmode='' host=db",
		"host=db sslcertmode = ''", "host=db sslcertmode=", "sslcertmode= allow host=db",
	} {
		t.Setenv("PGSSLCERTMODE", "")
		if cfg, err := parseDatabase(database); err != nil || cfg.ConnConfig.SSLCertMode != "allow" {
			t.Errorf("%s: %v", database, err)
		}
	}
}

func TestExpensivePollsBackOff(t *testing.T) {
	const ms = time.Millisecond
	o := Options{PollInterval: 100 * ms, PollIntervalMax: 2 * time.Second}
	var pacer pollPacer
	for i, step := range []struct {
		cost  time.Duration
		found bool
		want  time.Duration
	}{
		{ms / 2, false, 100 * ms},
		{50 * ms, false, 100 * ms},
		{8 * ms, false, 100 * ms},
		{50 * ms, false, 800 * ms},
		{50 * ms, true, 100 * ms},
		{50 * ms, false, 2 * time.Second},
		{ms / 2, false, 100 * ms},
	} {
		if got := pacer.next(step.cost, step.found, o); got != step.want {
			t.Errorf("poll %d: the next is in %v, want %v", i, got, step.want)
		}
	}
}

func TestMarks(t *testing.T) {
	rejected := func(r row, code, existing string) mark {
		why := &fairleadv1.Rejection{Code: code, ExistingJobId: existing}
		return r.markForResult(&fairleadv1.SubmitResult{Rejection: why}, time.Hour)
	}
	broke := func(r row, err error) mark {
		return r.postponed(client.AsError(connect.NewError(connect.CodeUnavailable, err)))
	}
	fresh, inDoubt, dial := row{}, row{Sent: true}, &net.OpError{Op: "dial", Err: errors.New("no")}
	for name, tc := range map[string]struct {
		got   mark
		state string
		sent  bool
	}{
		"invalid":          {rejected(fresh, "invalid_argument", ""), stateFailed, false},
		"invalid in doubt": {rejected(inDoubt, "invalid_argument", ""), stateUnknown, true},
		"missing": {
			rejected(row{Tries: 9, AgeSeconds: 60}, "not_found", ""), statePending, false,
		},
		"missing after an outage": {
			rejected(row{Tries: 1, AgeSeconds: 1e5}, "not_found", ""), statePending, false,
		},
		"missing for long": {
			rejected(row{Tries: 9, AgeSeconds: 1e5}, "not_found", ""), stateFailed, false,
		},
		"limited for long": {
			rejected(row{Tries: 9, AgeSeconds: 1e5}, "resource_exhausted", ""), statePending, false,
		},
		"limited": {rejected(fresh, "resource_exhausted", ""), statePending, false},
		"limited in doubt": {
			rejected(inDoubt, "resource_exhausted", ""), statePending, true,
		},
		"edited": {
			rejected(inDoubt, "already_exists", "job_1"), stateSubmitted, true,
		},
		"answer lost":        {broke(fresh, io.ErrUnexpectedEOF), statePending, true},
		"no server":          {broke(fresh, dial), statePending, false},
		"no server in doubt": {broke(inDoubt, dial), statePending, true},
	} {
		if tc.got.State != tc.state || tc.got.Sent != tc.sent {
			t.Errorf("%s: got %+v, want %s and sent %v", name, tc.got, tc.state, tc.sent)
		}
	}
}

// A new tenant gets a turn immediately, however many failing tenants have hung calls.
func TestFailingTenantsLeaveCapacity(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		turns := newScheduler(rapid.IntRange(2, 16).Draw(t, "slots"))
		now := time.Unix(1e9, 0)
		failing := rapid.SliceOfDistinct(rapid.StringMatching("[0-9]+"), rapid.ID).Draw(t,
			"failing")
		for _, tenant := range turns.order(now, failing) {
			turns.begin(now, tenant)
			turns.end(now, tenant, callFailed)
			if _, ok := turns.begin(now, tenant); ok {
				t.Fatal("a failing tenant did not back off")
			}
		}
		now = now.Add(backoffMin + backoffMax)
		for _, tenant := range turns.order(now, failing) {
			turns.begin(now, tenant)
		}
		first := turns.order(now, append(failing, "quiet"))[0]
		if _, ok := turns.begin(now, first); !ok || first != "quiet" {
			t.Fatalf("%s is first, and got a turn: %v", first, ok)
		}
		if _, ok := turns.begin(now, first); ok {
			t.Fatal("a tenant has two batches in flight")
		}
	})
}

func TestStalledBatchesGiveUpTheirSlots(t *testing.T) {
	turns, now := newScheduler(2), time.Unix(1e9, 0)
	for step := 1; step < 2*batchesPerSlotMax; step++ {
		for _, tenant := range turns.order(now, strings.Split("abcdefghijklmnopqrstuvwxyz", "")) {
			turns.begin(now, tenant)
		}
		if want := 2 * min(step, batchesPerSlotMax); turns.running != want {
			t.Fatalf("step %d: %d batches in flight, want %d", step, turns.running, want)
		}
		now = now.Add(stalledAfter)
	}
}
