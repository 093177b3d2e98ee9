package signin

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/dataplane/console"
)

const (
	cookieSession = "session"
	// checkInterval is how often the session of an open page is checked.
	checkInterval = time.Second
)

// session is a cookie's content: an API key's hash or a person.
type session struct {
	key    [sha256.Size]byte
	person *person
	// expires also tells the sessions of one key or person apart.
	expires time.Time
}

// visitor is a valid session with its identity.
type visitor struct {
	session
	cell.Caller
	token string // the CSRF token for its forms
}

func notSignedIn(format string, args ...any) error {
	return connect.NewError(connect.CodeUnauthenticated, fmt.Errorf(format, args...))
}

// identify returns a session's current identity.
func (s *Server) identify(x session) (c cell.Caller, err error) {
	if x.person != nil {
		c, err = s.provider.caller(*x.person)
	} else if c, err = s.cfg.Gateway.Owner(x.key); err == nil {
		err = checkKey(c)
	}
	if err == nil && (!time.Now().Before(x.expires) || s.signOuts.has(c.Key, x.expires)) {
		err = notSignedIn("the session has ended: sign in again")
	}
	return c, err
}

// checkKey rejects an API key that can use none of the console's pages.
func checkKey(c cell.Caller) error {
	if hasPages(c) {
		return nil
	}
	return connect.NewError(connect.CodePermissionDenied, errors.New(
		"this API key cannot use the console: use a tenant's key with the read scope, or a key "+
			"with the operate or admin scope"))
}

func hasPages(c cell.Caller) bool {
	return operator(c) || (c.Tenant != "" && c.May(cell.PermissionRead))
}

func operator(c cell.Caller) bool {
	return c.May(cell.PermissionOperate) || c.May(cell.PermissionAdmin)
}

// begin sets a new session cookie and redirects to next.
func (s *Server) begin(w http.ResponseWriter, r *http.Request, x session, next string) {
	x.expires = time.Now().Add(s.cfg.Lifetime - rand.N(time.Millisecond))
	c, err := s.identify(x)
	if err != nil {
		s.reject(w, next, err)
		return
	}

	p, content := forKey, x.key[:]
	if x.person != nil {
		p = s.provider.forPerson()
		content, _ = json.Marshal(x.person) // only strings
	}

	s.setCookie(w, r, cookieSession, s.seal(p, x.expires, content), s.cfg.Lifetime)
	s.cfg.Logger.InfoContext(r.Context(), "signed in to the console",
		"as", c.Key, "tenant", string(c.Tenant), "remote", r.RemoteAddr)
	http.Redirect(w, r, localPage(next), http.StatusSeeOther)
}

// visitorOf returns the live session of r.
func (s *Server) visitorOf(r *http.Request) (visitor, error) {
	text := s.cookie(r, cookieSession)
	x, ok := s.openKey(forKey, text)
	if !ok && s.provider != nil {
		var content []byte
		x.expires, content, ok = s.open(s.provider.forPerson(), text)
		ok = ok && json.Unmarshal(content, &x.person) == nil
	}
	if !ok {
		return visitor{}, notSignedIn("the session has ended: sign in again")
	}
	c, err := s.identify(x)
	return visitor{session: x, Caller: c, token: digest("form " + text)}, err
}

func (s *Server) openKey(p purpose, text string) (session, bool) {
	expires, hash, ok := s.open(p, text)
	if !ok || len(hash) != sha256.Size {
		return session{}, false
	}
	return session{key: [sha256.Size]byte(hash), expires: expires}, true
}

// signedIn requires a valid session and, for requests that make changes, its CSRF token.
func (s *Server) signedIn(next func(http.ResponseWriter, *http.Request, visitor)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reads := r.Method == http.MethodGet || r.Method == http.MethodHead
		v, err := s.visitorOf(r)
		switch {
		case reads && connect.CodeOf(err) == connect.CodeUnauthenticated:
			console.AskToSignIn(w, r)
		case err != nil:
			s.reject(w, "", err)
		case !reads && !hmac.Equal([]byte(r.PostForm.Get("token")), []byte(v.token)):
			s.cfg.Pages.Reject(w, connect.NewError(connect.CodePermissionDenied, errors.New(
				"nothing was changed because the form is from another session: "+
					"go back and reload it")))
		default:
			next(w, r, v)
		}
	})
}

func (s *Server) signOut(w http.ResponseWriter, r *http.Request, v visitor) {
	s.signOuts.add(v.Key, v.expires)
	s.setCookie(w, r, cookieSession, "", -time.Second)
	http.Redirect(w, r, pathSignIn, http.StatusSeeOther)
}

// awaitEnd returns when ctx or the session ends.
func (s *Server) awaitEnd(ctx context.Context, x session) {
	for sleep.For(ctx, checkInterval) == nil {
		if _, err := s.identify(x); err != nil {
			return
		}
	}
}

// setCookie uses SameSite=Lax: with Strict, a link in an alert would always lead to the form.
func (s *Server) setCookie(
	w http.ResponseWriter, r *http.Request, kind, value string, lifetime time.Duration,
) {
	http.SetCookie(w, &http.Cookie{
		Name: s.cookieName(kind), Value: value, Path: console.Prefix, MaxAge: int(lifetime.Seconds()),
		HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: strings.HasPrefix(s.cfg.URL, "https:") || (s.cfg.URL == "" && r.TLS != nil),
	})
}

func (s *Server) cookie(r *http.Request, kind string) string {
	c, err := r.Cookie(s.cookieName(kind))
	if err != nil {
		return ""
	}
	return c.Value
}

// cookieName names the cluster, because browsers share cookies among the ports of a host.
func (s *Server) cookieName(kind string) string {
	return "fairlead-" + kind + "-" + digest(s.cfg.Cluster)[:8]
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}
