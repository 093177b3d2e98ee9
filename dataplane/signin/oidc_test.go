package signin

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/fairlead/fairlead/cell"
)

type object = map[string]any

// fakeProvider signs in any user immediately if the client secret and PKCE are valid.
type fakeProvider struct {
	claims, userInfo object     // in place of the usual ones
	answer           url.Values // the same for the redirect
	otherKey         bool
	outages          int
	// offered replaces the advertised scopes. accepted, if set, lists the only valid ones.
	offered, accepted string
	groupsNeedScope   bool
	// groupsClaim and scopes configure the console.
	groupsClaim, scopes string

	mu    sync.Mutex
	asked url.Values
}

func (p *fakeProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outages--
	if p.outages >= 0 {
		http.Error(w, "down", http.StatusBadGateway)
		return
	}
	issuer, key := "http://"+r.Host, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	text := base64.RawURLEncoding.EncodeToString
	out := object{"sub": "u-1"}
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		out = object{
			"issuer": issuer, "authorization_endpoint": issuer + "/auth",
			"jwks_uri":       issuer + "/keys",
			"token_endpoint": issuer + "/token", "userinfo_endpoint": issuer + "/me",
			"id_token_signing_alg_values_supported": []string{"EdDSA"},
			"scopes_supported":                      strings.Fields(cmp.Or(p.offered, "groups")),
		}
	case "/keys":
		out = object{"keys": []object{{"kty": "OKP", "crv": "Ed25519", "x": text(key[32:])}}}
	case "/me":
		maps.Copy(out, p.userInfo)
	case "/auth":
		p.asked = r.URL.Query()
		back := url.Values{"code": {"c"}, "state": p.asked["state"]}
		maps.Copy(back, p.answer)
		for scope := range strings.FieldsSeq(p.asked.Get("scope")) {
			if p.accepted != "" && !slices.Contains(strings.Fields(p.accepted), scope) {
				back = url.Values{"error": {"invalid_scope"}, "state": p.asked["state"]}
			}
		}
		http.Redirect(w, r, p.asked.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
		return
	case "/token":
		challenge := oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier"))
		if _, secret, _ := r.BasicAuth(); secret != "s" || r.FormValue("code") != "c" ||
			challenge != p.asked.Get("code_challenge") || !p.wasAsked("openid") {
			http.Error(w, "invalid_grant", http.StatusBadRequest)
			return
		}
		claims := object{
			"iss": issuer, "aud": "fairlead", "sub": "u-1", "exp": time.Now().Add(time.Hour).Unix(),
			"nonce": p.asked.Get("nonce"), "email": "oncall@example.com", "groups": []string{"sre"},
		}
		maps.Copy(claims, p.claims)
		if p.otherKey {
			_, key, _ = ed25519.GenerateKey(nil)
		}
		if p.groupsNeedScope && !p.wasAsked("groups") {
			delete(claims, "groups")
		}
		token := text([]byte(`{"alg":"EdDSA"}`)) + "." + text(must(json.Marshal(claims)))
		token += "." + text(ed25519.Sign(key, []byte(token)))
		out = object{"access_token": "a", "token_type": "Bearer", "id_token": token}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(out)
}

func (p *fakeProvider) wasAsked(scope string) bool {
	return slices.Contains(strings.Fields(p.asked.Get("scope")), scope)
}

func (p *fakeProvider) start(t *testing.T) *testSite {
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	o := &OIDC{
		Issuer: server.URL, ClientID: "fairlead", ClientSecret: "s",
		GroupsClaim: cmp.Or(p.groupsClaim, "groups"), Scopes: strings.Fields(p.scopes),
	}
	const grants = "a=read@acme g=read+submit@globex sre=operate cn=l=admin " +
		"oncall@example.com=operate"
	for text := range strings.FieldsSeq(grants) {
		o.Grants = append(o.Grants, must(ParseGrant("groups", text)))
	}
	return newTestSite(t, o)
}

func TestOpenIDConnect(t *testing.T) {
	const in, refused = "200 /console/cells as oncall@example.com ", "401 form for /console/cells: "
	with := func(name string, value any) *fakeProvider {
		return &fakeProvider{claims: object{name: value}}
	}
	later := func(info object) *fakeProvider {
		return &fakeProvider{claims: object{"groups": nil}, userInfo: info}
	}
	answers := func(name string) *fakeProvider {
		return &fakeProvider{answer: url.Values{name: {"x"}}}
	}
	for name, c := range map[string]struct {
		provider *fakeProvider
		want     string
	}{
		"one group as text": {with("groups", "sre"), in + "[operate]@: ok"},
		"scopes add up": {
			with("groups", []any{"g", "cn=l", "sre"}), in + "[operate admin]@: ok",
		},
		"tenants do not": {
			with("groups", []any{"g", "a"}), in + "[read]@acme: permission_denied",
		},
		"no known group":   {with("groups", []any{"SRE", 7, object{}}), "403 form"},
		"unverified email": {with("email_verified", false), "200 /console/cells as u-1 "},
		"user info":        {later(object{"groups": "sre"}), in + "[operate]"},
		"another's info":   {later(object{"groups": "sre", "sub": "u-2"}), refused},
		"another audience": {with("aud", "wiki"), refused},
		"another issuer":   {with("iss", "other"), refused},
		"another nonce":    {with("nonce", "x"), refused},
		"another key":      {&fakeProvider{otherKey: true}, refused},
		"expired":          {with("exp", 1), refused},
		"another state":    {answers("state"), refused},
		"another code":     {answers("code"), refused},
		"denied": {
			answers("error"), refused + "the identity provider rejected the sign-in: x",
		},
	} {
		t.Run(name, func(t *testing.T) {
			ts := c.provider.start(t)
			ts.want(ts.visit(pathOIDC+"?next=/console/cells", nil), c.want)
			if !strings.HasPrefix(c.want, "200") {
				ts.want(ts.visit("/", nil), asNobody)
			}
		})
	}
}

func TestTheProviderComesBackAndGrantsChange(t *testing.T) {
	ts := (&fakeProvider{outages: 1}).start(t)
	ts.want(ts.visit(pathOIDC, nil), "503 form")
	ts.want(ts.signIn("acme"), asAcme)
	ts.want(ts.visit(pathOIDC, nil), "200 /console/ as oncall")
	for _, s := range ts.servers {
		s.provider.Grants = nil
	}
	ts.want(ts.visit("/", nil), "403 form")
}

func TestClaimsByNameAndByPath(t *testing.T) {
	claims := object{"realm": object{"roles": "a"}, "https://example.com/groups": "b"}
	if claim(claims, "realm.roles") != "a" || claim(claims, "https://example.com/groups") != "b" ||
		claim(claims, "realm.roles.x") != nil {
		t.Error("an existing claim was not found, or a missing one was")
	}
}

func FuzzParseGrant(f *testing.F) {
	for text := range strings.FieldsSeq("a=operate = a a=read a=read+admin@t a=read@ a=work") {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		g, err := ParseGrant("groups", text)
		platform := slices.ContainsFunc(g.Scopes, cell.Permission.OfPlatformOnly)
		if err == nil && (g.Group == "" || platform != (g.Tenant == "")) {
			t.Errorf("%q is %+v", text, g)
		}
	})
}
