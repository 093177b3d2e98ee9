package signin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	asOperator = "200 /console/ as operator [operate]@: ok"
	asAcme     = "200 /console/ as acme [read]@acme: permission_denied"
	asNobody   = "200 form for /console/: "
)

func TestASessionHasItsKeysPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTestSite(t, nil)
		ts.want(ts.visit("/console/jobs?state=ready", nil),
			"200 form for /console/jobs?state=ready: ")
		ts.want(ts.signIn("wrong"), "401 form")
		ts.want(ts.signIn("worker"), "403 form for /console/: this API key cannot use the console")
		ts.want(ts.signIn(strings.Repeat("x", formBytesMax)), "400")
		ts.want(ts.visit("/", nil), asNobody)
		ts.want(ts.signIn("acme"), asAcme)
		ts.want(ts.signIn("operator"), asOperator)
		for _, c := range ts.cookies {
			if !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteLaxMode {
				t.Errorf("cookie %v", c)
			}
		}
	})
}

func TestAPostNeedsItsOriginAndItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTestSite(t, nil)
		key := url.Values{"key": {"flk_acme"}}
		ts.want(ts.visit(pathSignIn, key, "Sec-Fetch-Site", "cross-site"), "403")
		ts.want(ts.visit("/console/", url.Values{}), "401")
		ts.signIn("operator")
		earlier := ts.token()
		ts.signIn("operator")
		for _, path := range []string{"/console/", pathSignOut} {
			ts.want(ts.visit(path, url.Values{}), "403")
			ts.want(ts.visit(path, earlier), "403")
			ts.want(ts.visit(path, ts.token(), "Sec-Fetch-Site", "same-site"), "403")
			ts.want(ts.visit(path, ts.token(), "Origin", "https://other.example.com"), "403")
		}
		ts.want(ts.visit("/console/", ts.token(), "Origin", site), asOperator)
	})
}

func TestSessionsAndOpenPagesEnd(t *testing.T) {
	for _, after := range []time.Duration{time.Minute, LifetimeDefault} {
		synctest.Test(t, func(t *testing.T) {
			ts := newTestSite(t, nil)
			ts.signIn("operator")
			if after < LifetimeDefault {
				time.AfterFunc(after, func() { ts.keys.Delete(hashOf("operator")) })
			}
			began := time.Now()
			ts.visit("/console/events", nil)
			if open := time.Since(began); open < after || open > after+checkInterval {
				t.Errorf("the page stayed open for %v, want %v", open, after)
			}
			ts.browser.Jar.SetCookies(must(url.Parse(site)), ts.cookies)
			ts.want(ts.visit("/", nil), asNobody)
		})
	}
}

func TestSecretsRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTestSite(t, nil)
		ts.signIn("operator")
		ts.secrets = [][]byte{[]byte("second"), ts.secrets[0]}
		ts.want(ts.visit("/", nil), asOperator)
		ts.secrets = ts.secrets[:1]
		ts.want(ts.visit("/", nil), asNobody)
	})
}

func TestSigningOutEndsOneSessionEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTestSite(t, nil)
		go ts.servers[0].Share(ts.t.Context(), ts.servers[1])
		ts.signIn("operator")
		time.Sleep(time.Second)
		ts.signIn("operator")
		ts.want(ts.visit(pathSignOut, ts.token()), asNobody)
		time.Sleep(2 * shareInterval)
		for i, s := range ts.servers {
			ts.servers[i] = must(New(s.cfg)) // a restart
		}
		for session, want := range []string{asOperator, asNobody} {
			ts.browser.Jar.SetCookies(must(url.Parse(site)), ts.cookies[session:session+1])
			for ts.turn = range 2 {
				ts.want(ts.visit("/console/", nil), want)
			}
		}
	})
}

func TestForgettingSignOutsRevivesNone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := &signOuts{of: map[string][]int64{}}
		ended := rapid.SliceOfN(rapid.Int64Range(1, 1e6), 2*signOutsPerOwner, -1).Draw(t,
			"sessions")
		for _, s := range ended {
			o.merge([]*pb.SignOuts{{Owner: "a", Sessions: []int64{s}}})
		}
		for _, s := range ended {
			if !o.has("a", time.Unix(0, s)) || o.has("b", time.Unix(0, s)) {
				t.Fatalf("session %d in %v", s, o.of)
			}
		}
		if len(o.of["a"]) > signOutsPerOwner || o.has("a", time.Unix(0, 1e6+1)) {
			t.Fatalf("too many, or a later session has ended: %v", o.of)
		}
	})
}

func TestLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTestSite(t, nil)
		link := ts.servers[0].Link(hashOf("acme"), LinkLifetime)
		ts.signIn("operator")
		// A session cookie must not work as a link, or it could be renewed forever.
		ts.want(ts.visit(PathLink+"?t="+ts.cookies[0].Value, nil), "401")
		ts.want(ts.visit(PathLink, ts.token()), "401")
		ts.want(ts.visit(link, nil, "Sec-Fetch-Site", "cross-site"), asOperator)
		ts.want(ts.visit(link[:len(link)-3], nil), "401")
		ts.want(ts.visit(link, nil), asAcme)
		time.Sleep(LinkLifetime)
		ts.want(ts.visit(link, nil), "401 form for /console/: the link has expired")
		ts.want(ts.visit("/", nil), asAcme)
	})
}

func TestEachViewIsAuditedOrRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTestSite(t, nil)
		look := func() string {
			ts.turn = 0
			return ts.visit("/console/payload", nil)
		}
		ts.signIn("acme")
		ts.want(look()+look()+look(), "200 <nil>200 <nil>200 resource_exhausted")
		time.Sleep(time.Hour)
		ts.want(look(), "200 <nil>")
		ts.signIn("operator")
		ts.want(look()+look()+look(), strings.Repeat("200 <nil>", 3))
		ts.auditAway = true
		ts.want(look(), "200 unavailable")
		ts.want(fmt.Sprint(len(ts.audit), ts.audit[2:4]),
			"6 [acme acme map[ViewPayload:job_1:1] operator globex map[ViewPayload:job_1:1]]")
	})
}

func FuzzWhatABrowserSends(f *testing.F) {
	for _, text := range []string{
		"", "/console/jobs?a=b", "//example.com/console/", `/console/../\example.com`, "AAAA",
		"https://example.com/console/", "/console/../x", "/console/\r\nX: y", "//../console/",
	} {
		f.Add(text)
	}
	s := newTestSite(f, nil).servers[0]
	f.Fuzz(func(t *testing.T, text string) {
		if _, _, ok := s.open(forKey, text); ok {
			t.Errorf("%q was accepted as a session", text)
		}
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), "", site, nil)
		s.begin(w, r, session{key: hashOf("acme")}, text)
		if to := w.Header().Get("Location"); !strings.HasPrefix(to, "/console") {
			t.Errorf("%q leads to %q", text, to)
		}
	})
}
