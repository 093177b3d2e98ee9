package console

import (
	"context"
	"fmt"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/problem"
)

type batchesView struct {
	Rows       []batchRow
	AllTenants bool
	More       []link // tenants that have further batches
	Next       string
}

type batchRow struct {
	*pb.Batch
	Tenant, URL string
	Tone        tone
	Status      string // completes "the batch"
	Progress    string
	Split       split
}

func batchesPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	view := &batchesView{AllTenants: tenant == ""}
	p := &page{template: "batches", Title: v.listTitle("Batches", tenant), Live: true, Data: view}
	var err error
	if tenant == "" {
		p.refresh, err = scanRefresh, view.search(ctx, v, p)
	} else {
		p.Command, err = command("batch list", "tenant", v.get("tenant")), view.list(ctx, v, tenant)
	}

	if err != nil {
		return nil, err
	}

	skipsAClass := tenant != "" && v.get("class") == "batch"
	p.countRows(v, len(view.Rows), view.Next != "" || len(view.More) > 0 || skipsAClass)
	p.addProblems(ctx, v, tenant, problem.StalledBatches)
	p.Lead = "A job batch tracks a group of jobs. It is listed until its retention period ends."
	return p, nil
}

// list shows the interactive class's batches, followed by those of the batch class.
func (view *batchesView) list(ctx context.Context, v *visit, tenant string) error {
	classes, token := []pb.Class{pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH}, v.get("page")
	if v.get("class") == "batch" {
		classes = classes[1:]
	}

	for _, class := range classes {
		list, err := api(v, rpc.NewBatchServiceClient).ListBatches(ctx,
			&pb.ListBatchesRequest{Class: class, PageSize: pageRows, PageToken: token})
		if err != nil {
			return err
		}

		for _, b := range list.GetBatches() {
			view.Rows = append(view.Rows, batchRowOf(tenant, b))
		}

		token = list.GetNextPageToken()
		if token != "" {
			view.Next = href("batches", "tenant", v.get("tenant"), "class", className(class), "page", token)
			break
		}
	}
	return nil
}

func (view *batchesView) search(ctx context.Context, v *visit, p *page) error {
	list, err := api(v, rpc.NewCrossTenantServiceClient).SearchBatches(ctx,
		&pb.SearchBatchesRequest{PageSize: pageTenants, PageToken: v.get("page")})
	for _, of := range list.GetTenants() {
		for _, b := range of.GetBatches() {
			view.Rows = append(view.Rows, batchRowOf(of.GetTenant(), b))
		}
		if of.GetMore() {
			view.More = append(view.More, link{of.GetTenant(), href("batches", "tenant", of.GetTenant())})
		}
	}

	view.Next = v.with("page", list.GetNextPageToken())
	p.addGaps(list.GetGaps())
	return err
}

func batchRowOf(tenant string, b *pb.Batch) batchRow {
	r := batchRow{Batch: b, Tenant: tenant, URL: href("batch", "tenant", tenant, "id", b.GetId())}
	switch state := b.GetState(); {
	case state == pb.BatchState_BATCH_STATE_SUCCEEDED:
		r.Tone, r.Status = toneGood, "succeeded"
	case state == pb.BatchState_BATCH_STATE_FAILED:
		r.Tone, r.Status = toneBad, "failed"
	case state == pb.BatchState_BATCH_STATE_CANCELLED:
		r.Status = "was cancelled"
	case b.GetCancelTime() != nil:
		r.Status = "is being cancelled"
	case state == pb.BatchState_BATCH_STATE_OPEN:
		r.Status = "is open"
	default:
		r.Status = "is closed and running"
	}

	n := b.GetCounts()
	failed := n.GetFailed() + n.GetExpired() + n.GetQuarantined()
	r.Progress = fmt.Sprintf("%s of %s finished",
		display.Number(n.GetTotal()-n.GetWaiting()-n.GetRunning()), jobs(n.GetTotal()))
	if failed > 0 {
		r.Progress += ", " + display.Number(failed) + " failed"
	}

	r.Split.Bar.whole = float64(n.GetTotal())
	var at int64
	add := func(fill, name string, count int64) {
		r.Split.Parts = append(r.Split.Parts, part{Fill: fill, Name: name, Value: display.Number(count)})
		r.Split.Bar, at = r.Split.Bar.fill(fill, float64(at), float64(at+count)), at+count
	}
	add(fillOwn, "succeeded", n.GetSucceeded())
	add(fillOver, "failed", failed)
	add(fillRest, "cancelled", n.GetCancelled())
	add(fillBand, "running", n.GetRunning())
	add(fillGap, "waiting", n.GetWaiting())
	return r
}

type batchView struct {
	batchRow
	Lists []link
	Facts facts
}

func getBatch(ctx context.Context, v *visit) (*pb.Batch, error) {
	got, err := api(v, rpc.NewBatchServiceClient).GetBatch(ctx,
		&pb.GetBatchRequest{BatchId: v.get("id")})
	return got.GetBatch(), err
}

func batchPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	b, err := getBatch(ctx, v)
	if err != nil {
		return nil, err
	}

	view := &batchView{batchRow: batchRowOf(tenant, b), Facts: batchFacts(tenant, b)}
	p := &page{
		template: "batch", Title: "Batch " + b.GetId(), Live: b.GetFinishTime() == nil, Data: view,
		Command: command("batch get", "", b.GetId(), "tenant", v.get("tenant")),
	}
	p.Headline, p.Lead = "The batch "+view.Status+".", view.Progress+"."
	if left := b.GetTimeLeft(); left.AsDuration() > 0 {
		p.Lead += " The rest will take about " + duration(left) + "."
	}
	if b.GetState() == pb.BatchState_BATCH_STATE_OPEN {
		p.Notes = []string{"An open batch accepts more jobs, and cannot finish until it is closed."}
	}

	f := jobFilter{Tenant: tenant, Label: batchLabel + "=" + b.GetId()}
	view.Lists = []link{
		{"Show the jobs", href("jobs", f.pairs()...)},
		{"Show the failures", href("failures", f.pairs()...)},
	}
	target := []string{"tenant", v.get("tenant"), "id", b.GetId()}
	if b.GetFinishTime() != nil {
		p.Tone, p.Mark = view.Tone, "Finished "+date(b.GetFinishTime())
	}

	switch {
	case !v.changesJobs():
	case b.GetFinishTime() != nil:
		p.offer("Delete…", href("do/delete-batch", target...))
	case b.GetCancelTime() == nil:
		p.offer("Cancel…", href("do/cancel-batch", target...))
	}
	return p, nil
}

func batchFacts(tenant string, b *pb.Batch) (f facts) {
	f.link("Tenant", tenant, href("tenant", "tenant", tenant))
	f.add("Class", className(b.GetClass()))
	f.time("Created", b.GetCreateTime())
	f.time("Closed", b.GetCloseTime())
	f.time("Cancelled", b.GetCancelTime())
	f.time("Finished", b.GetFinishTime())
	f.add("Retention", duration(b.GetRetention()))
	f.job("Follow-up job", tenant, b.GetThenJobId())
	f.job("Job on success", tenant, b.GetOnSuccessJobId())
	f.job("Job on failure", tenant, b.GetOnFailureJobId())
	return f
}
