package console

import "github.com/fairlead/fairlead/cell/lib/text/display"

// listTitle names a list, and its tenant if the caller has chosen one.
func (c Caller) listTitle(name, tenant string) string {
	if tenant == "" || c.Tenant != "" {
		return name
	}
	return name + " of " + tenant
}

// count adds the number of the listed objects to the title, as in "Failures (3)". The number is
// only a lower limit if more is set or the page has gaps so far.
func (p *page) count(n int64, more bool) {
	switch exact := !more && len(p.Gaps) == 0; {
	case exact:
		p.Title += " (" + display.Number(n) + ")"
	case n > 0:
		p.Title += " (" + display.Number(n) + "+)"
	}
}

// countRows is like [page.count] for a list whose total is unknown beyond its first page.
func (p *page) countRows(v *visit, rows int, more bool) {
	if v.get("page") == "" && v.get("plan-page") == "" {
		p.count(int64(rows), more)
	}
}
