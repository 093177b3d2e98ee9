package gateway

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tally"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// refusalsWindow is the period that rejections are counted over, and reasonsMax limits the
	// distinct reasons.
	refusalsWindow = 10 * time.Minute
	reasonsMax     = 64
	// reasonsReported limits the reasons in a status call, because they travel in a header.
	reasonsReported = 20
)

// Refusals counts the requests that a process rejects before they reach a handler. The counts
// travel with status calls, so that they appear in a cell's status. It is safe for concurrent use,
// and a nil Refusals counts nothing.
type Refusals struct {
	by     string
	mu     sync.Mutex
	table  *tally.Table
	totals map[string]int64 // by reason, since the process started

	unreported map[rejectedSubmission]*pb.TenantRejections // nil while there are none
	pending    chan struct{}                               // signals that unreported is no longer nil
}

// NewRefusals returns a counter for the component named by, which is "gateway" or "cell".
func NewRefusals(by string) *Refusals {
	return &Refusals{
		by: by, table: tally.NewTable(refusalsWindow, reasonsMax), totals: map[string]int64{},
		pending: make(chan struct{}, 1),
	}
}

// record counts the rejection of r.
func (refusals *Refusals) record(r *http.Request, err error) {
	if refusals == nil {
		return
	}

	caller, _ := CallerFrom(r.Context())
	reason, message := strings.ToUpper(connect.CodeOf(err).String()), err.Error()
	why := rejection.From(err)
	if why != nil {
		reason, message = why.GetReason(), why.GetMessage()
		// During first use, the API key's id stands in for the tenant.
		hasTenant := caller.Tenant != "" && string(caller.Tenant) != caller.Key
		if hasTenant && isSubmission(r.URL.Path) {
			healthOnly := why.GetLimit() == ""
			refusals.countSubmission(rejectedSubmission{caller.Tenant, reason, healthOnly}, message)
		}
	}

	if !isProbe(r.URL.Path, why) {
		refusals.count(reason, message, caller.Tenant)
	}
}

// isProbe reports whether the CLI expects a rejection, which may be nil. It learns from one that an
// API key has no tenant or that there are several cells, and then asks all tenants or cells. It
// also learns that a name given to fairlead explain is not a tenant's.
func isProbe(procedure string, why *pb.Rejection) bool {
	switch procedure {
	case rpc.JobServiceGetJobProcedure, rpc.JobServiceListJobsProcedure:
		return why.GetReason() == rejection.ReasonTenantMissing
	case rpc.StatusServiceGetStatusProcedure, rpc.HistoryServiceGetCostReportProcedure:
		return why.GetReason() == rejection.ReasonBadField && why.GetField() == wire.HeaderCell
	case rpc.MeasureServiceGetTenantMeasuresProcedure:
		return why.GetReason() == rejection.ReasonNotFound
	default:
		return false
	}
}

func (refusals *Refusals) count(reason, message string, tenant cell.TenantID) {
	if refusals == nil {
		return
	}
	refusals.mu.Lock()
	defer refusals.mu.Unlock()
	refusals.table.AddName(cell.InstantOf(time.Now()), reason, message, string(tenant))
	if refusals.totals[reason] == 0 && len(refusals.totals) >= reasonsMax {
		reason = "(other)"
	}
	refusals.totals[reason]++
}

// Totals returns the rejections since the process started, by reason.
func (refusals *Refusals) Totals() map[string]int64 {
	if refusals == nil {
		return nil
	}
	refusals.mu.Lock()
	defer refusals.mu.Unlock()
	return maps.Clone(refusals.totals)
}

func (refusals *Refusals) rows() []*pb.RefusalCount {
	refusals.mu.Lock()
	defer refusals.mu.Unlock()
	var all []*pb.RefusalCount
	for _, r := range refusals.table.Top(cell.InstantOf(time.Now()), reasonsReported) {
		all = append(all, &pb.RefusalCount{
			Reason:   r.Name,
			By:       refusals.by,
			Count:    r.Count,
			LastTime: timestamppb.New(r.Last.Time()),
			Tenant:   r.Owner,
			Message:  tally.Shorten(r.Text),
		})
	}
	return all
}

type refusedKey struct{}

// RefusedFrom returns the recent rejections of the gateway and agent that a status call passed
// through.
func RefusedFrom(ctx context.Context) []*pb.RefusalCount {
	rows, _ := ctx.Value(refusedKey{}).([]*pb.RefusalCount)
	return rows
}

// attach adds this process's rejections to the context of status calls. If inside is true, the
// request was forwarded, and the forwarding gateway's rejections come first.
func (refusals *Refusals) attach(next http.Handler, inside bool) http.Handler {
	if refusals == nil {
		return next
	}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == rpc.StatusServiceGetStatusProcedure {
			rows := refusals.rows()
			if inside {
				rows = append(wire.DecodeRefused(r.Header.Get(wire.HeaderRefused)), rows...)
			}
			r = r.WithContext(context.WithValue(r.Context(), refusedKey{}, rows))
		}
		next.ServeHTTP(w, r)
	})
}

// setRefusedHeader passes the context's rejections on, if there are any.
func setRefusedHeader(ctx context.Context, h http.Header) {
	if text := wire.EncodeRefused(RefusedFrom(ctx)); text != "" {
		h.Set(wire.HeaderRefused, text)
	}
}

// Forget drops the rejections of deleted tenants, whose messages may quote their requests.
func (refusals *Refusals) Forget(gone func(cell.TenantID) bool) {
	if refusals == nil {
		return
	}
	refusals.mu.Lock()
	defer refusals.mu.Unlock()
	refusals.table.Forget(func(owner string) bool {
		return owner != "" && gone(cell.TenantID(owner))
	})
	maps.DeleteFunc(refusals.unreported, func(s rejectedSubmission, _ *pb.TenantRejections) bool {
		return s.tenant != "" && gone(s.tenant)
	})
}
