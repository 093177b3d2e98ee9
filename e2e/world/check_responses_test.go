package world

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/backup"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// checkResponse checks the invariants that apply to every response.
func (w *world) checkResponse(x completedCall, wire []byte) {
	if x.err != nil {
		w.checkError(x)
		return
	}
	w.model.checkMarkers(x, wire)
	if x.ForTenant && bytes.Contains(wire, []byte(webhookAuthorization)) {
		w.fail("a webhook's credentials are never returned", "%s shows them", methodOf(x.Path))
	}
	switch resp := x.response.(type) {
	case *pb.SubmitResponse:
		w.checkAccepted(x, resp.GetJobId())
	case *pb.SubmitBatchResponse:
		if req, ok := x.request.(*pb.SubmitBatchRequest); ok {
			w.checkListOrder(req, resp)
		}
		for _, result := range resp.GetResults() {
			if result.GetRejection() == nil {
				w.checkAccepted(x, result.GetJobId())
			}
		}
	case *pb.GetJobResponse:
		req, _ := x.request.(*pb.GetJobRequest)
		w.checkLogs(req, resp.GetJob())
	case *pb.PauseOperationResponse:
		w.model.confirmOperationPause(resp, x.began)
	case *pb.LeaseResponse:
		for _, l := range resp.GetLeases() {
			json := l.GetPayload().GetJson()
			if l.GetPayload() != nil && json != `"`+padding+`"` && json != storedPayload {
				w.fail("a worker gets the payload that was submitted",
					"%s has %v", l.GetJobId(), l.GetPayload())
			}
		}
	}
	if req, ok := x.request.(*pb.PauseTenantRequest); ok {
		w.model.confirmPause(req, x.began)
	}
}

// serverFaults are the codes that no request and no injected fault justifies.
var serverFaults = []connect.Code{
	connect.CodeInternal, connect.CodeUnknown, connect.CodeDataLoss, connect.CodeUnimplemented,
}

func (w *world) checkError(x completedCall) {
	r := rejection.From(x.err)
	if connect.IsWireError(x.err) && slices.Contains(serverFaults, connect.CodeOf(x.err)) ||
		r.GetReason() == "DATA_KEY" {
		w.fail("no call fails with a server fault", "%s for %q: %v",
			methodOf(x.Path), x.tenant, x.err)
	}
}

// checkAccepted checks that an acknowledged job is in a log, and is the caller's.
func (w *world) checkAccepted(x completedCall, id string) {
	if j, ok := w.model.job(id); !ok || string(j.lane.Tenant) != x.tenant {
		w.fail("no accepted job is lost",
			"%s was acknowledged to %s, but is in no log of that tenant", id, x.tenant)
	}
}

var markerPattern = regexp.MustCompile(`secret_[a-z]+_[a-z]!`)

// checkMarkers searches a response for results and error texts that its caller must not see.
func (m *model) checkMarkers(x completedCall, wire []byte) {
	if !bytes.Contains(wire, []byte("secret_")) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, marker := range markerPattern.FindAll(wire, -1) {
		switch owner := m.byMarker[string(marker)]; {
		case x.ForTenant && string(owner.id) != x.tenant:
			m.fail("tenants see only their own data",
				"%s showed %s to %s", methodOf(x.Path), marker, x.tenant)
		case !owner.erased.IsZero() && x.showsStateAfter(owner.erased):
			m.fail("a deleted tenant leaves nothing behind",
				"%s still shows %s", methodOf(x.Path), marker)
		}
	}
}

// showsStateAfter reports whether the response has the state of a time after t. A stored backup has
// the state of its own time, so it keeps a deleted tenant's data until it expires.
func (x completedCall) showsStateAfter(t time.Time) bool {
	if req, ok := x.request.(*pb.ReadBackupRequest); ok {
		return req.GetId() > backup.NewID(clusterID, t) // ids sort by time
	}
	return x.began.After(t)
}

// confirmPause checks that every cell has a pause that the API has confirmed, unless it may have
// been lifted during the call. A pause of the whole tenant is also checked at every later grant.
func (m *model) confirmPause(req *pb.PauseTenantRequest, began time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.tenants[cell.TenantID(req.GetId())]
	if !t.resumed.Before(began) || t.deleted != 0 {
		return
	}
	p := tenancy.Pause{
		Class: cell.Class(req.GetClass()), Operation: cell.Operation(req.GetOperation()),
	}
	t.paused = t.paused || p == tenancy.Pause{}
	for _, a := range m.control.Homes(t.id) {
		if a.Cell != "" && a.Cell != m.lostCell && !m.restored {
			m.checkPaused(a.Cell, a.Lane, p)
		}
	}
}

func (m *model) checkPaused(in cell.ID, id cell.Lane, p tenancy.Pause) {
	l := m.cells[in].Lane(id)
	if l == nil || l.Mode != cell.ModeOpen || p.Class != 0 && p.Class != id.Class {
		return
	}
	if _, ok := l.Tenant.Policy.Pauses.Of(id.Class, p.Operation); !ok {
		m.fail("a paused tenant starts nothing", "%s serves %v without the confirmed pause", in, id)
	}
}

// auditTenant reads back everything that a tenant should have. The cluster is healthy and idle.
func (o operator) auditTenant(t *pb.Tenant) {
	c := o.quietly().forTenant(t.GetId())
	for ids := range slices.Chunk(o.model.jobIDs(t.GetId()), 50) {
		resp, err := call[*pb.WaitJobsResponse](c, &pb.WaitJobsRequest{
			JobIds: ids, Timeout: shortWait,
		})
		if err != nil {
			o.fail("every job can be read", "WaitJobs for %s: %v", t.GetId(), err)
		}
		for id, r := range resp.GetRejections() {
			if j, _ := o.model.job(id); !j.gone {
				o.fail("every job can be read", "%s of %v is %v: %s",
					id, j.lane, j.state, r.GetMessage())
			}
		}
	}
	list, err := call[*pb.ListJobsResponse](c, &pb.ListJobsRequest{PageSize: 500, Whole: true})
	if err != nil {
		o.fail("every job can be read", "ListJobs for %s: %v", t.GetId(), err)
	}
	for _, j := range list.GetJobs() {
		if j.GetError() != "" {
			// checkLogs sees the response
			c.try(&pb.GetJobRequest{JobId: j.GetId(), IncludeLogs: true})
		}
	}
	contract, err := call[*pb.GetContractResponse](c, &pb.GetContractRequest{Days: 1})
	text := strings.Join(contract.GetNotEnforced(), " ")
	if err != nil || strings.Contains(text, "are not encrypted") != (t.GetMasterKey() == "") {
		o.fail("the contract states what is configured",
			"%s has the master key %q, and is told: %s %v",
			t.GetId(), t.GetMasterKey(), text, err)
	}
}
