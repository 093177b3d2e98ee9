package console

import (
	"context"
	"slices"
	"strings"
	"sync"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

type findView struct {
	Tenants     []string
	MoreTenants bool
	Sections    []*jobSection
}

// findPage searches for job IDs or their parts, idempotency keys and tenants. It leads straight to
// the only match.
func findPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	q := strings.TrimSpace(v.get("q"))
	if q == "" {
		return nil, invalid("type something to search for")
	}
	if q == tenant {
		return &page{redirect: href("tenant", "tenant", tenant)}, nil
	}
	if strings.HasPrefix(q, "bulk_") {
		if _, err := getBulk(ctx, v, tenant, q); err == nil {
			return &page{redirect: bulkURL(tenant, q)}, nil
		}
	}

	view := &findView{}
	p := &page{template: "find", Title: "Search", Data: view}
	var byID, byKey jobSearch
	var errTenants error
	var wg sync.WaitGroup
	if _, err := cell.ParseIDPart("q", q); err == nil {
		wg.Go(func() { byID = searchJobs(ctx, v, tenant, jobFilter{Tenant: tenant, ID: q}) })
	}

	wg.Go(func() { byKey = searchJobs(ctx, v, tenant, jobFilter{Tenant: tenant, Key: q}) })
	if tenant == "" {
		wg.Go(func() { view.Tenants, view.MoreTenants, errTenants = findTenants(ctx, v, q) })
	}

	wg.Wait()
	p.missing("tenants with this name", errTenants)
	if errTenants != nil {
		p.offer("Open it as a tenant", href("tenant", "tenant", q))
	}

	rows := slices.Concat(view.add(v, p, "by-id", "Jobs with this id", byID),
		view.add(v, p, "by-key", "Jobs with this idempotency key", byKey))

	// A partial answer may hide a second match, unless the text is a whole name.
	_, errWhole := cell.ParseJobID("q", q)
	certain := len(p.Gaps) == 0 && byID.GetNextPageToken()+byKey.GetNextPageToken() == ""
	switch matches := len(rows) + len(view.Tenants); {
	case len(rows) == 0 && slices.Contains(view.Tenants, q):
		p.redirect = href("tenant", "tenant", q)
	case matches == 1 && len(rows) == 1 && (certain || errWhole == nil):
		p.redirect = rows[0].URL
	case matches == 1 && certain:
		p.redirect = href("tenant", "tenant", view.Tenants[0])
	case matches == 0:
		p.Headline = "Nothing matches “" + display.Cut(q, errorLineWidth) + "”."
		p.Lead = "Search for a job's id or its first or last digits, or for an idempotency key"
		if tenant == "" {
			p.Lead += ", or for the start of a tenant's id"
		}
		p.Lead += ". Finished jobs are found until their retention period ends."
	default:
		p.Title = "Matches for “" + display.Cut(q, errorLineWidth) + "”"
	}
	return p, nil
}

type jobSearch struct {
	*pb.SearchJobsResponse
	filter jobFilter
	err    error
}

func searchJobs(ctx context.Context, v *visit, tenant string, f jobFilter) jobSearch {
	filter, _ := f.parse(v.now) // it has no field that could be malformed
	list, err := listJobs(ctx, v, tenant,
		&pb.SearchJobsRequest{Filter: filter, PageSize: previewRows}, previewRows)
	if connect.CodeOf(err) == connect.CodeInvalidArgument { // the text cannot be such a name
		err = nil
	}
	return jobSearch{list, f, err}
}

// add shows the result of a search, and returns its rows.
func (view *findView) add(v *visit, p *page, id, title string, found jobSearch) []jobRow {
	p.missing(words(title), found.err)
	p.addGaps(found.GetGaps())
	s, rows := &jobSection{ID: id, Title: title}, jobRows(v, found.GetJobs(), nil)
	if len(rows) > 0 {
		s.Groups = []*jobGroup{{Rows: rows, ShowTenant: found.filter.Tenant == ""}}
	}
	if next := found.GetNextPageToken(); next != "" {
		s.Buttons = []link{{"Search older jobs", href("jobs", found.filter.pairs("page", next)...)}}
	}
	if len(s.Groups)+len(s.Buttons) > 0 {
		view.Sections = append(view.Sections, s)
	}
	return rows
}

// findTenants returns the first tenants whose IDs start with prefix.
func findTenants(ctx context.Context, v *visit, prefix string) (ids []string, more bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()

	// This also finds a tenant that has no cell. Any error shows again in the next call.
	if x, err := explainTenant(ctx, v, prefix); err == nil {
		ids = append(ids, x.GetTenant().GetId())
	}

	list, err := api(v, rpc.NewPlacementServiceClient).ShowPlacement(ctx,
		&pb.ShowPlacementRequest{TenantPrefix: prefix, PageSize: pageRows})
	for _, a := range list.GetAssignments() {
		if id := a.GetTenant(); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, len(ids) > 1 && list.GetNextPageToken() != "", err
}
