package signin

import (
	"maps"
	"strings"
	"testing"
)

// providerMock imitates a provider's scopes and claims. Its user is oncall@example.com, in the
// group sre if the provider has groups.
func providerMock(name string) *fakeProvider {
	const standard = "openid email profile"
	return map[string]*fakeProvider{
		// It advertises the realm's scopes, and accepts only the client's.
		"keycloak": {
			offered: standard + " groups roles", accepted: standard + " roles",
			claims: object{
				"email_verified": true, "realm_access": object{"roles": []string{"sre"}},
			},
		},
		// It has no groups scope and no email_verified, and its user info has no groups.
		"entra": {
			offered: standard + " offline_access", accepted: standard + " offline_access",
			claims:   object{"roles": []string{"sre"}, "ver": "2.0"},
			userInfo: object{"email": "oncall@example.com"},
		},
		// Its ID token is thin, and the user info has the rest.
		"okta": {
			offered: standard + " groups", groupsNeedScope: true, claims: object{},
			userInfo: object{"email": "oncall@example.com", "email_verified": true},
		},
		"google": {
			offered: standard, accepted: standard,
			claims: object{"groups": nil, "email_verified": true, "hd": "example.com"},
		},
		// Custom claims are named by URLs.
		"auth0": {
			offered: standard,
			claims: object{
				"groups": nil, "email_verified": true, "https://example.com/roles": []string{"sre"},
			},
		},
		// Its user info has booleans as strings.
		"cognito": {
			offered: standard + " phone", accepted: standard + " phone",
			claims:   object{"groups": nil, "cognito:groups": []string{"sre"}},
			userInfo: object{"email": "oncall@example.com", "email_verified": "true"},
		},
		"dex": {
			offered: standard + " groups", accepted: standard + " groups", groupsNeedScope: true,
			claims: object{"email_verified": true},
		},
	}[name]
}

func TestProviders(t *testing.T) {
	const (
		in         = "200 /console/ as oncall@example.com [operate]"
		unverified = "403 form for /console/: the identity provider has not verified"
		overage    = "(group overage)"
	)
	tooMany := object{
		"groups": nil, "_claim_names": object{"groups": "src1"},
		"_claim_sources": object{
			"src1": object{"endpoint": "https://graph.invalid/getMemberObjects"},
		},
	}
	for name, c := range map[string]struct {
		groupsClaim, scopes string
		claims, userInfo    object
		want                string
	}{
		"keycloak":                    {want: in},
		"keycloak with roles":         {"realm_access.roles", "email roles", nil, nil, in},
		"keycloak with a wrong scope": {scopes: "groups", want: "console.oidc.scopes"},
		"keycloak unverified": {
			"email", "", object{"email_verified": false}, nil, unverified,
		},
		"entra":         {want: in},
		"entra overage": {claims: tooMany, want: overage},
		"entra overage as a flag": {
			claims: object{"groups": nil, "hasgroups": true}, want: overage,
		},
		"entra overage with roles": {groupsClaim: "roles", claims: tooMany, want: in},
		"entra by email":           {groupsClaim: "email", want: unverified},
		"entra by verified email":  {"email", "", object{"xms_edov": true}, nil, in},
		"entra verified as text":   {"email", "", object{"xms_edov": "1"}, nil, in},
		"entra unverified as text": {"email", "", object{"xms_edov": "0"}, nil, unverified},
		"okta":                     {want: in},
		"okta with listed scopes":  {scopes: "email groups", want: in},
		"okta without the scope":   {scopes: "email", want: "is not in a group"},
		"okta by email":            {groupsClaim: "email", want: in},
		"google by email":          {groupsClaim: "email", want: in},
		"auth0":                    {groupsClaim: "https://example.com/roles", want: in},
		"auth0 with a flag alone": {
			"email", "", object{"email_verified": nil}, object{"email_verified": true}, unverified,
		},
		"auth0 with a later address": {
			"email", "", object{"email": nil}, object{"email": "oncall@example.com"}, unverified,
		},
		"cognito":          {groupsClaim: "cognito:groups", want: in},
		"cognito by email": {groupsClaim: "email", want: in},
		"cognito unverified": {
			"email", "", nil,
			object{"email": "oncall@example.com", "email_verified": "false"},
			unverified,
		},
		"dex": {want: in},
	} {
		t.Run(name, func(t *testing.T) {
			p := providerMock(strings.Fields(name)[0])
			p.groupsClaim, p.scopes = c.groupsClaim, c.scopes
			maps.Copy(p.claims, c.claims)
			if c.userInfo != nil {
				p.userInfo = c.userInfo
			}
			ts := p.start(t)
			if got := ts.visit(pathOIDC, nil); !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if c.want != in {
				ts.want(ts.visit("/", nil), asNobody)
			}
		})
	}
}

func TestInvalidScopeIsRetriedOnce(t *testing.T) {
	ts := (&fakeProvider{accepted: "openid"}).start(t)
	ts.want(ts.visit(pathOIDC+"?next=/console/cells", nil),
		"401 form for /console/cells: the identity provider rejected the sign-in: invalid_scope: "+
			"ask")
}
