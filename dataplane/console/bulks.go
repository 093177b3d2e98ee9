package console

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const (
	// bulksShown limits the list of all tenants' bulk operations, which the API does not page.
	bulksShown = 100
	// bulkWait is how long a confirmation waits for its operation to finish, and bulkPoll how often
	// it asks.
	bulkWait, bulkPoll = 1500 * time.Millisecond, 250 * time.Millisecond
)

type bulksView struct {
	Rows       []bulkRow
	AllTenants bool
	More       bool
}

type bulkRow struct {
	*pb.Bulk
	Owner            link
	URL              string
	Verb, About      string
	Tone             tone
	Status, Progress string
	Bar              bar
}

func bulkURL(tenant, id string) string { return href("bulk", "tenant", tenant, "id", id) }

func bulksPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	view := &bulksView{AllTenants: tenant == ""}
	p := &page{
		template: "bulks", Title: v.listTitle("Bulk operations", tenant), Live: true, Data: view,
		Command: v.bulkCommand("list", ""),
	}
	if tenant == "" {
		list, err := api(v, rpc.NewCrossTenantServiceClient).SearchBulks(ctx,
			&pb.SearchBulksRequest{Limit: bulksShown})
		if err != nil {
			return nil, err
		}

		for _, b := range list.GetBulks() {
			view.Rows = append(view.Rows, bulkRowOf(b))
		}

		view.More, p.refresh = list.GetMore(), scanRefresh
		p.addGaps(list.GetGaps())
	} else {
		list, err := api(v, rpc.NewBulkServiceClient).ListBulks(ctx, &pb.ListBulksRequest{})
		if err != nil {
			return nil, err
		}
		for _, b := range list.GetBulks() {
			view.Rows = append(view.Rows, bulkRowOf(&pb.ClusterBulk{Bulk: b, Tenant: tenant}))
		}
	}

	var running int
	for _, r := range view.Rows {
		if r.GetEndTime() == nil {
			running++
		}
	}

	p.count(int64(len(view.Rows)), view.More)
	p.Headline = display.Count(running, "bulk operation is", "bulk operations are") + " running."
	if running == 0 {
		p.Headline = "No bulk operation is running."
	}

	p.Lead = "A bulk operation retries, cancels, runs or deletes many jobs in the background."
	if len(view.Rows) == 0 && v.changesJobs() {
		p.offer("Choose jobs to change", href("jobs", "tenant", v.get("tenant"), "state", "failed"))
	}
	return p, nil
}

func (v *visit) bulkCommand(verb, id string) string {
	if v.allTenants() {
		verb += " --all-tenants"
	}
	return command("bulk "+verb, "", id, "tenant", v.get("tenant"))
}

func bulkRowOf(c *pb.ClusterBulk) bulkRow {
	b, tenant := c.GetBulk(), c.GetTenant()
	r := bulkRow{
		Bulk: b, URL: bulkURL(tenant, b.GetId()), Owner: link{tenant, href("bulks", "tenant", tenant)},
		Verb: strings.TrimSuffix(sentence(enum(b.GetSpec().GetAction(), "BULK_ACTION_")), "."),
		Bar:  useBar(b.GetChanged()+b.GetPassed()+b.GetRefused(), b.GetMatched()),
	}
	if tenant == "" {
		r.Owner = link{Text: display.Count(c.GetTenants(), "tenant", "tenants")}
	}

	var about []string
	for _, condition := range bulkConditions(b) {
		about = append(about, words(condition.Name)+": "+condition.Value)
	}

	r.About = strings.Join(about, "; ")
	r.Progress = display.Number(b.GetChanged()) + " of " + jobs(b.GetMatched()) + " changed"
	if b.GetEndTime() == nil && b.GetChanged()+b.GetPassed()+b.GetRefused() == 0 {
		r.Progress = "Starting"
		if b.GetState() != pb.BulkState_BULK_STATE_COUNTING {
			r.Progress += " on " + jobs(b.GetMatched())
		}
	}

	if b.GetRefused() > 0 {
		r.Progress += ", " + display.Number(b.GetRefused()) + " rejected"
	}

	switch state := b.GetState(); {
	case state == pb.BulkState_BULK_STATE_DONE && b.GetRefused() > 0:
		r.Tone, r.Status = toneWarn, "is done"
	case state == pb.BulkState_BULK_STATE_DONE:
		r.Tone, r.Status = toneGood, "is done"
	case state == pb.BulkState_BULK_STATE_STOPPED:
		r.Status = "was stopped"
	case b.GetWaiting() != nil:
		r.Tone, r.Status = toneWarn, "is waiting"
	case state == pb.BulkState_BULK_STATE_COUNTING:
		r.Status = "is counting the jobs"
	default:
		r.Status = "is running"
	}
	return r
}

func bulkConditions(b *pb.Bulk) (f facts) {
	f.add("Batch", b.GetBatchId())
	return append(f, describeFilter(b.GetSpec().GetFilter())...)
}

func getBulk(
	ctx context.Context, v *visit, tenant, id string,
) (*pb.GetClusterBulkResponse, error) {
	if tenant == "" {
		return api(v, rpc.NewCrossTenantServiceClient).GetClusterBulk(ctx,
			&pb.GetClusterBulkRequest{Id: id})
	}
	got, err := api(v, rpc.NewBulkServiceClient).GetBulk(ctx, &pb.GetBulkRequest{Id: id})
	return &pb.GetClusterBulkResponse{Bulk: &pb.ClusterBulk{Bulk: got.GetBulk(), Tenant: tenant}}, err
}

// awaitBulk gives a new operation a moment, so that the page of a small one opens with its result.
func awaitBulk(ctx context.Context, v *visit, tenant, id string) {
	ctx, cancel := context.WithTimeout(ctx, bulkWait)
	defer cancel()

	poll := time.NewTicker(bulkPoll)
	defer poll.Stop()
	for {
		got, _ := getBulk(ctx, v, tenant, id) // the page reports an error
		state := got.GetBulk().GetBulk().GetState()
		if state != pb.BulkState_BULK_STATE_COUNTING && state != pb.BulkState_BULK_STATE_RUNNING {
			return
		}

		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

// listLink leads back to the list in which a bulk operation was started, or else to its jobs.
func listLink(v *visit, b *pb.Bulk) link {
	if text, ok := strings.CutPrefix(v.get("list"), "?"); ok {
		query, _ := url.ParseQuery(text) // a part of the filter is harmless in a link to a list
		return link{"Back to the jobs", href("jobs", filterOf(&visit{query: query}).pairs()...)}
	}
	return link{"Show jobs", href("jobs",
		"tenant", v.get("tenant"), "operation", b.GetSpec().GetFilter().GetOperation())}
}

type bulkView struct {
	bulkRow
	Counts, Conditions facts
}

func bulkPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	got, err := getBulk(ctx, v, tenant, v.get("id"))
	if err != nil {
		return nil, err
	}

	b := got.GetBulk().GetBulk()
	view := &bulkView{bulkRow: bulkRowOf(got.GetBulk()), Conditions: bulkConditions(b)}

	// A cell that did not answer may still be working on it.
	unfinished := b.GetEndTime() == nil || len(got.GetGaps()) > 0
	p := &page{
		template: "bulk", Title: "Bulk operation " + b.GetId(), Live: unfinished, Data: view,
		Command: v.bulkCommand("get", b.GetId()),
	}
	p.addGaps(got.GetGaps())
	p.Tone, p.Mark = view.Tone, "Started "+date(b.GetStartTime())
	p.Headline = fmt.Sprintf("The bulk operation “%s” for %s %s.",
		words(view.Verb), view.Owner.Text, view.Status)
	p.Lead = view.Progress + "."
	if w := b.GetWaiting(); w != nil {
		p.Notes = append(p.Notes, "It continues by itself.", sentence(w.GetMessage()))
	}
	if !unfinished && b.GetSpec().GetAction() == pb.BulkAction_BULK_ACTION_RETRY {
		if note := strandedNote(ctx, v, tenant); note != "" {
			p.Notes = append(p.Notes, note)
		}
	}

	view.Counts.add("Matched", jobs(b.GetMatched()))
	view.Counts.add("Changed", jobs(b.GetChanged()))
	view.Counts.add("Needed no change", jobs(b.GetPassed()))
	view.Counts.add("Rejected", jobs(b.GetRefused()))
	view.Counts.add("Last rejection", v.message(b.GetRefusal()))
	if tenant == "" {
		view.Counts.add("Unfinished tenants", display.Number(got.GetBulk().GetTenantsUnfinished()))
	}

	view.Counts.time("Finished", b.GetEndTime())
	view.Counts.add("Id", b.GetId())
	if !v.customer() { // they may name an operator
		view.Counts.add("Started by", b.GetStartedBy())
		view.Counts.add("Stopped by", b.GetStoppedBy())
	}

	if unfinished && v.changesJobs() {
		p.offer("Stop…", href("do/stop-bulk", "tenant", v.get("tenant"), "id", b.GetId()))
	}

	p.Buttons = append(p.Buttons, listLink(v, b))
	return p, nil
}

func stopBulk(ctx context.Context, v *visit) (*proposal, error) {
	ctx, tenant, err := v.scope(ctx)
	if err != nil {
		return nil, err
	}

	got, err := getBulk(ctx, v, tenant, v.get("id"))
	row, id := bulkRowOf(got.GetBulk()), v.get("id")
	p := &proposal{
		Question: fmt.Sprintf("Stop the bulk operation “%s” for %s?",
			words(row.Verb), row.Owner.Text),
		Effects: []string{
			"No further job is changed. Earlier changes are not undone: " + row.Progress + ".",
		},
		Commands: []string{v.bulkCommand("stop", id)}, Button: "Stop the operation",
		Back: bulkURL(tenant, id),
	}
	p.do = func(ctx context.Context) (string, error) {
		const stopped = "The bulk operation was stopped"
		if tenant != "" {
			_, err := api(v, rpc.NewBulkServiceClient).StopBulk(forTenant(ctx, tenant),
				&pb.StopBulkRequest{Id: id})
			return stopped + ".", err
		}

		got, err := api(v, rpc.NewCrossTenantServiceClient).StopClusterBulk(ctx,
			&pb.StopClusterBulkRequest{Id: id})
		if len(got.GetGaps()) > 0 {
			return stopped + ", except in " + gapNames(got.GetGaps()) + ". Stop it again.", err
		}
		return stopped + ".", err
	}
	p.needSubmit(v.Caller)
	return p, err
}
