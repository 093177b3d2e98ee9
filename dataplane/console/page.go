package console

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

// pageTimeout bounds the calls for one page.
const pageTimeout = 10 * time.Second

// partTimeout limits the calls for an optional part of a page, such as one that needs the control
// plane.
const partTimeout = 3 * time.Second

// A builder makes a page. It changes nothing, unless its route is for POST.
type builder func(context.Context, *visit) (*page, error)

type route struct {
	path string
	// tab is the entry of the navigation that the page belongs to, and ownTab the same for a
	// tenant.
	tab, ownTab string
	sub         string // the path of its entry in the second level of the navigation, if any
	build       builder
	timeout     time.Duration // pageTimeout when 0
}

// tone is the CSS class that shows whether something is wrong.
type tone string

const (
	toneBad  tone = "bad"
	toneWarn tone = "warn"
	toneGood tone = "good"
)

// A summary opens every page with the status and the suggested actions.
type summary struct {
	Tone       tone
	Mark       string
	State      *badge // of the page's job
	Tenant     string // the owner of the page's object
	Headline   string // the status, in one sentence
	Error      string // a handler's error, on one line
	Lead       string
	Buttons    []link
	Commands   []string
	Unaffected string
	Notes      []string
	// Gaps lists missing information, so that it is not mistaken for good news.
	Gaps []string
}

type link struct{ Text, URL string }

func (s *summary) offer(text, to string) { s.Buttons = append(s.Buttons, link{text, to}) }

// A fact is a line of a description. Its value is a link if it has a URL.
type fact struct{ Name, Value, URL string }

type facts []fact

// add leaves out a fact without a value.
func (f *facts) add(name, value string) { f.link(name, value, "") }

func (f *facts) link(name, value, to string) {
	if value != "" {
		*f = append(*f, fact{name, value, to})
	}
}

func (f *facts) time(name string, t *timestamppb.Timestamp) {
	if t != nil {
		f.add(name, exactTime(t))
	}
}

func (f *facts) job(name, tenant, id string) {
	if id != "" {
		f.link(name, shortID(id), jobURL(tenant, id))
	}
}

type page struct {
	summary
	Title   string // the name of the page
	Command string // the equivalent CLI command
	Live    bool
	Data    any // of the template
	// Unnamed makes the headline the heading, in place of the title. Overviews and errors set it.
	Unnamed bool

	health   healthView    // rendered between the summary and the template
	refresh  time.Duration // the least time between updates, if above the configured one
	template string        // rendered after the summary; may be empty
	status   int           // 200 when 0
	redirect string        // in place of all the above
	notice   string        // for the page that is redirected to
}

// href returns a page's URL with name and value pairs, omitting empty values. IDs go in the query
// and never in the path, because a tenant may be named "..".
func href(path string, pairs ...string) string {
	return (&url.URL{Path: Prefix + path, RawQuery: queryOf(pairs).Encode()}).String()
}

func queryOf(pairs []string) url.Values {
	q := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	return q
}

func (c *Console) handle(rt route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		caller, ok := CallerFrom(r.Context())
		if !ok {
			AskToSignIn(w, r)
			return
		}

		v := newVisit(caller, r.URL)
		if wantsEvents(r) {
			c.stream(r.Context(), w, rt, v)
			return
		}

		p, err := c.build(r.Context(), rt, v)
		if err != nil {
			p = errorPage(err)
			p.Live = p.Live && r.Method == http.MethodGet
			p.hideCommands(caller)
		}

		if p.redirect != "" {
			leaveNotice(w, p.notice)
			http.Redirect(w, r, p.redirect, http.StatusSeeOther)
			return
		}

		f := frame{page: p, Caller: &caller, Tab: rt.tab, Now: v.now}
		f.Tabs = tabs(caller, c.cfg.SingleServer)
		if caller.Tenant != "" {
			f.Tab = cmp.Or(rt.ownTab, rt.tab)
		} else {
			f.About = v.get("tenant")
		}

		f.Subtabs = subtabs(caller, rt, f.About)
		if caller.Operator() {
			f.About = "" // an operator searches all tenants
		}

		f.Notice = takeNotice(w, r)
		c.write(w, f)
	}
}

// AskToSignIn answers a request that has no session. A page that is open is told so by its stream.
func AskToSignIn(w http.ResponseWriter, r *http.Request) {
	if wantsEvents(r) {
		w.Header().Set("Content-Type", eventStream)
		send(w, update{Problem: "Your session has ended. Reload to sign in.", Last: true})
		return
	}
	http.Redirect(w, r, href("signin", "next", r.URL.RequestURI()), http.StatusSeeOther)
}

func wantsEvents(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Accept") == eventStream
}

func (c *Console) build(ctx context.Context, rt route, v *visit) (*page, error) {
	done, err := c.limiter.take(ctx, v.Caller)
	v.now = time.Now().UTC()
	if err != nil {
		return nil, err
	}
	defer done()

	if v.queryErr != nil {
		return nil, invalid("the address is malformed: copy it again")
	}

	ctx, cancel := context.WithTimeout(ctx, cmp.Or(rt.timeout, pageTimeout))
	defer cancel()
	p, err := rt.build(ctx, v)
	if err == nil {
		p.hideCommands(v.Caller)
	}
	return p, err
}

// noticeCookie carries an action's result to the next page, on any gateway. A URL parameter would
// let a crafted link display arbitrary text.
const noticeCookie = "fairlead_notice"

func leaveNotice(w http.ResponseWriter, text string) {
	if text != "" {
		http.SetCookie(w, &http.Cookie{
			Name: noticeCookie, Value: url.QueryEscape(text), Path: Prefix, MaxAge: 30,
			HttpOnly: true, SameSite: http.SameSiteStrictMode,
		})
	}
}

func takeNotice(w http.ResponseWriter, r *http.Request) string {
	cookie, err := r.Cookie(noticeCookie)
	if err != nil {
		return ""
	}
	http.SetCookie(w, &http.Cookie{Name: noticeCookie, Path: Prefix, MaxAge: -1})
	text, _ := url.QueryUnescape(cookie.Value) // ignore a malformed notice
	return text
}
