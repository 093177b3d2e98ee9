package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// fakeServer answers as a cluster of several cells does, which fairlead dev cannot. Commands that
// work with one cell are tested against a devServer.
type fakeServer struct {
	*httptest.Server
	*callCounter
	fairleadv1connect.UnimplementedTenantServiceHandler
	fairleadv1connect.UnimplementedKeyServiceHandler
	fairleadv1connect.UnimplementedStatusServiceHandler

	mu      sync.Mutex
	tenants []*fairleadv1.Tenant
	keys    []*fairleadv1.Key
	cluster *fakeCluster
	moves   *fakeMigrations
}

// fakeTime is the timestamp of every event in a fake server.
var fakeTime = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func newFakeServer() *fakeServer {
	f := &fakeServer{callCounter: newCallCounter()}
	mux := http.NewServeMux()
	opts := connect.WithInterceptors(connect.UnaryInterceptorFunc(f.authenticate))
	mux.Handle(fairleadv1connect.NewJobServiceHandler(emptyJobService{}, opts))
	mux.Handle(fairleadv1connect.NewTenantServiceHandler(f, opts))
	mux.Handle(fairleadv1connect.NewKeyServiceHandler(f, opts))
	mux.Handle(fairleadv1connect.NewStatusServiceHandler(f, opts))
	f.cluster = newFakeCluster(f)
	f.cluster.mount(mux, opts)
	f.moves = &fakeMigrations{f: f}
	f.moves.mount(mux, opts)
	f.Server = newH2CServer(mux)
	return f
}

// authenticate counts the call, and accepts every key that starts with flk_ except flk_revoked.
func (f *fakeServer) authenticate(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		f.add(req.Spec().Procedure)
		name, ok := strings.CutPrefix(req.Header().Get("Authorization"), "Bearer flk_")
		if !ok || name == "revoked" {
			return nil, rejection.New(connect.CodeUnauthenticated, &fairleadv1.Rejection{
				Reason:  rejection.ReasonUnauthenticated,
				Message: "the API key is missing or revoked",
			})
		}
		return next(ctx, req)
	}
}

// emptyJobService answers the call with which cluster seed checks a new key.
type emptyJobService struct {
	fairleadv1connect.UnimplementedJobServiceHandler
}

func (emptyJobService) ListJobs(
	context.Context, *fairleadv1.ListJobsRequest,
) (*fairleadv1.ListJobsResponse, error) {
	return &fairleadv1.ListJobsResponse{}, nil
}

func fakePage[T any](all []T, size int32, token string) ([]T, string, error) {
	from := 0
	if token != "" {
		n, err := strconv.Atoi(token)
		if err != nil {
			return nil, "", connect.NewError(connect.CodeInvalidArgument, err)
		}
		from = n
	}
	to := min(len(all), from+int(size))
	if to == len(all) {
		return all[from:], "", nil
	}
	return all[from:to], strconv.Itoa(to), nil
}

func (f *fakeServer) CreateTenant(
	_ context.Context, req *fairleadv1.CreateTenantRequest,
) (*fairleadv1.CreateTenantResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range f.tenants {
		if t.GetId() == req.GetId() {
			return nil, rejection.New(connect.CodeAlreadyExists, &fairleadv1.Rejection{
				Reason: rejection.ReasonAlreadyExists, Message: "there is a tenant " + req.GetId(),
			})
		}
	}
	t := &fairleadv1.Tenant{
		Id: req.GetId(), DisplayName: req.GetDisplayName(), Weight: 1,
		BacklogJobsMax: req.GetBacklogJobsMax(), BacklogBytesMax: req.GetBacklogBytesMax(),
		CreateTime: timestamppb.New(fakeTime), UpdateTime: timestamppb.New(fakeTime),
		Organization:           req.GetOrganization(),
		ReservationInteractive: req.GetReservationInteractive(),
		ReservationBatch:       req.GetReservationBatch(), Limit: req.GetLimit(),
		Credit: req.GetCredit(), RunningMax: req.GetRunningMax(), Starts: req.GetStarts(),
		Placement: req.GetPlacement(), Cell: req.GetPlacement().GetCell(),
	}
	if req.Weight != nil {
		t.Weight = req.GetWeight()
	}
	f.tenants = append(f.tenants, t)
	if t.GetId() == "homeless" {
		return nil, rejection.New(connect.CodeUnavailable, &fairleadv1.Rejection{
			Reason: "UNPLACED", Message: "tenant homeless is saved, but no cell can take it",
		})
	}
	return &fairleadv1.CreateTenantResponse{Tenant: proto.CloneOf(t)}, nil
}

func (f *fakeServer) GetTenant(
	_ context.Context, req *fairleadv1.GetTenantRequest,
) (*fairleadv1.GetTenantResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range f.tenants {
		if t.GetId() == req.GetId() {
			return &fairleadv1.GetTenantResponse{Tenant: proto.CloneOf(t)}, nil
		}
	}
	return nil, rejection.New(connect.CodeNotFound, &fairleadv1.Rejection{
		Reason: rejection.ReasonNotFound, Message: "there is no tenant " + req.GetId(),
	})
}

func (f *fakeServer) ListTenants(
	_ context.Context, req *fairleadv1.ListTenantsRequest,
) (*fairleadv1.ListTenantsResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var some []*fairleadv1.Tenant
	for _, t := range f.tenants {
		if req.GetOrganization() == "" || req.GetOrganization() == t.GetOrganization() {
			some = append(some, t)
		}
	}
	page, next, err := fakePage(some, req.GetPageSize(), req.GetPageToken())
	return &fairleadv1.ListTenantsResponse{Tenants: page, NextPageToken: next}, err
}

// setFields copies every field of from that is set onto the field of to with the same name, and
// clears it for the zero message.
func setFields(to, from proto.Message) {
	into := to.ProtoReflect()
	from.ProtoReflect().Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		field := into.Descriptor().Fields().ByName(d.Name())
		if d.Message() != nil && proto.Size(v.Message().Interface()) == 0 {
			into.Clear(field)
		} else {
			into.Set(field, v)
		}
		return true
	})
}

func (f *fakeServer) UpdateTenant(
	_ context.Context, req *fairleadv1.UpdateTenantRequest,
) (*fairleadv1.UpdateTenantResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range f.tenants {
		if t.GetId() == req.GetId() {
			setFields(t, req)
			return &fairleadv1.UpdateTenantResponse{Tenant: proto.CloneOf(t)}, nil
		}
	}
	return nil, rejection.New(connect.CodeNotFound, &fairleadv1.Rejection{
		Reason: rejection.ReasonNotFound, Message: "there is no tenant " + req.GetId(),
	})
}

func (f *fakeServer) CreateKey(
	_ context.Context, req *fairleadv1.CreateKeyRequest,
) (*fairleadv1.CreateKeyResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	k := &fairleadv1.Key{
		Id: fmt.Sprintf("key_%d", len(f.keys)+1), Tenant: req.GetTenant(), Scopes: req.GetScopes(),
		Description: req.GetDescription(), Operations: req.GetOperations(),
		CreateTime: timestamppb.New(fakeTime),
	}
	if req.GetLifetime() != nil {
		k.ExpireTime = timestamppb.New(fakeTime.Add(req.GetLifetime().AsDuration()))
	}
	f.keys = append(f.keys, k)
	return &fairleadv1.CreateKeyResponse{Key: k, Secret: "flk_" + req.GetTenant()}, nil
}

func (f *fakeServer) ListKeys(
	_ context.Context, req *fairleadv1.ListKeysRequest,
) (*fairleadv1.ListKeysResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var some []*fairleadv1.Key
	for _, k := range f.keys {
		if req.GetTenant() == "" || req.GetTenant() == k.GetTenant() {
			some = append(some, k)
		}
	}
	page, next, err := fakePage(some, req.GetPageSize(), req.GetPageToken())
	return &fairleadv1.ListKeysResponse{Keys: page, NextPageToken: next}, err
}

// GetStatus acts as a gateway if the request names cell-a. Otherwise it acts as fairlead dev, which
// has only one cell.
func (f *fakeServer) GetStatus(
	ctx context.Context, req *fairleadv1.GetStatusRequest,
) (*fairleadv1.GetStatusResponse, error) {
	if jobs := f.cluster.drainingJobs(); jobs != nil {
		return &fairleadv1.GetStatusResponse{Jobs: jobs}, nil
	}

	st := &fairleadv1.GetStatusResponse{
		Cell: "dev", Version: "v0.0.0", Policy: "fairlead", StartTime: timestamppb.New(fakeTime),
		CountersSince: timestamppb.New(fakeTime),
		Jobs: &fairleadv1.JobCounts{
			Ready: 3, Delayed: 1, Leased: 2, Succeeded: 10, Failed: 1,
		},
		BacklogBytes: 1536, AcceptedTotal: 17, FinishedTotal: 11,
		Classes: []*fairleadv1.ClassStatus{
			{
				Class: fairleadv1.Class_CLASS_INTERACTIVE, Nominal: 2, Lendable: 5, Used: 3,
				Ready: 3, Limit: 8, Lent: 1, HeldBack: 2,
			},
		},
		Workers: []*fairleadv1.WorkerStatus{
			{
				Worker: "box-1", Session: "s1", Operations: []string{"a", "b"}, Slots: 8, Held: 3,
				Running: 2, LastSeen: timestamppb.New(fakeTime),
			},
			{
				Worker: "box-2", Session: "s2", Operations: []string{"a"}, Slots: 8, Gone: true,
				LastSeen: timestamppb.New(fakeTime),
			},
		},
		Activity: &fairleadv1.Activity{
			Window: durationpb.New(time.Minute), Submitted: 120, Started: 90, Succeeded: 60,
			AttemptsFailed: 30, Retried: 29,
		},
		Failures: []*fairleadv1.FailureCount{{
			Operation: "export", Error: "no address", Count: 30, Tenant: "acme",
			LastTime: timestamppb.New(fakeTime),
		}},
		Refusals: []*fairleadv1.RefusalCount{
			{
				Reason: "REQUEST_RATE", By: "gateway", Count: 340,
				LastTime: timestamppb.New(fakeTime), Message: "ask less often",
			},
		},
		Memory: &fairleadv1.MemoryStatus{
			UsedBytes: 300 << 20, BudgetBytes: 2 << 30, BudgetSource: "the cgroup",
		},
		Disk: &fairleadv1.DiskStatus{FreeBytes: 2 << 30, FreeBytesMin: 128 << 20},
		Log:  &fairleadv1.LogStatus{Index: 42},
	}
	info, _ := connect.CallInfoForHandlerContext(ctx)
	switch named := info.RequestHeader().Get("Fairlead-Cell"); {
	case named == "cell-a":
		st.Cell = "cell-a"
	case named == "cell-b":
		return nil, rejection.New(connect.CodeUnavailable, &fairleadv1.Rejection{
			Reason: rejection.ReasonNotApplied, Message: "no leader is elected",
		})
	case named == "" && f.cluster.several():
		return nil, rejection.New(connect.CodeInvalidArgument, &fairleadv1.Rejection{
			Reason: rejection.ReasonBadField, Field: "Fairlead-Cell",
			Message: "name one of cell-a, cell-b",
		})
	}
	for i := range min(req.GetLanesMax(), 2) {
		st.Lanes = append(st.Lanes, &fairleadv1.LaneStatus{
			Tenant: fmt.Sprintf("t%d", i), Class: fairleadv1.Class_CLASS_BATCH, Ready: 1,
			OldestWait: durationpb.New(1500 * time.Millisecond), ChargedCost: 2_000_000,
		})
	}
	if st.GetCell() == "cell-a" {
		st.Lanes[0].Pauses = []*fairleadv1.TenantPause{{Refuse: true}}
	}
	return st, nil
}
