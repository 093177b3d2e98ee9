package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"time"
)

//go:embed templates static
var files embed.FS

func parseTemplates() *template.Template {
	return template.Must(template.New("").Funcs(functions()).ParseFS(files, "templates/*.html"))
}

// A frame is a page with its surrounding layout.
type frame struct {
	*page
	Caller  *Caller // nil before signing in
	Cluster string
	Tabs    []link
	Tab     string
	Subtabs []subtab
	About   string // the tenant in which the search field looks for a job ID
	Now     time.Time
	Notice  string
	Main    template.HTML
}

// main renders the part of a page that events replace.
func (c *Console) main(p *page) (template.HTML, error) {
	var b bytes.Buffer
	err := c.templates().ExecuteTemplate(&b, "summary", p)
	if err == nil {
		err = c.templates().ExecuteTemplate(&b, "health.html", p.health)
	}
	if err == nil && p.template != "" {
		err = c.templates().ExecuteTemplate(&b, p.template+".html", p.Data)
	}
	return template.HTML(b.String()), err
}

func (c *Console) write(w http.ResponseWriter, f frame) {
	var b bytes.Buffer
	main, err := c.main(f.page)
	if err == nil {
		f.Main, f.Cluster = main, c.cfg.Name
		err = c.templates().ExecuteTemplate(&b, "layout.html", f)
	}

	if err != nil {
		c.cfg.Logger.Error("cannot render a page of the console", "page", f.template, "error", err)
		http.Error(w, "This page cannot be rendered. See the gateway's log for the cause.",
			http.StatusInternalServerError)
		return
	}

	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(cmp.Or(f.status, http.StatusOK))
	_, _ = b.WriteTo(w) // it fails only if the client has disconnected
}

// serveStatic has browsers check their copy each time, so that an upgrade shows at once.
func serveStatic(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	content, err := files.ReadFile("static/" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("ETag", fmt.Sprintf(`"%.8x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}
