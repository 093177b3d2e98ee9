package cli

import (
	"context"
	"errors"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Session is an authenticated connection to one server.
type Session struct {
	*App

	Jobs          fairleadv1connect.JobServiceClient
	Bulks         fairleadv1connect.BulkServiceClient
	CrossTenant   fairleadv1connect.CrossTenantServiceClient
	Batches       fairleadv1connect.BatchServiceClient
	Schedules     fairleadv1connect.ScheduleServiceClient
	Organizations fairleadv1connect.OrganizationServiceClient
	Tenants       fairleadv1connect.TenantServiceClient
	Deletions     fairleadv1connect.DeletionServiceClient
	Plans         fairleadv1connect.PlanServiceClient
	Budgets       fairleadv1connect.BudgetServiceClient
	Keys          fairleadv1connect.KeyServiceClient
	Status        fairleadv1connect.StatusServiceClient
	Measures      fairleadv1connect.MeasureServiceClient
	Usage         fairleadv1connect.UsageServiceClient
	Contracts     fairleadv1connect.ContractServiceClient
	History       fairleadv1connect.HistoryServiceClient
	Incidents     fairleadv1connect.IncidentServiceClient
	Cluster       fairleadv1connect.ClusterServiceClient
	Cells         fairleadv1connect.CellServiceClient
	Placement     fairleadv1connect.PlacementServiceClient
	Audit         fairleadv1connect.AuditServiceClient
	Restores      fairleadv1connect.RestoreServiceClient
	Backups       fairleadv1connect.BackupServiceClient
	Migrations    fairleadv1connect.MigrationServiceClient

	Config      *config.Loaded
	Conn        *client.Conn
	Target      Target
	targetFlags []display.Option // for suggested commands
	lookup      *jobLookup
	Timeout     time.Duration
	Out         *output.Printer // prints results in the requested format
}

// lookupTimeout limits an optional call that only improves the output.
const lookupTimeout = time.Second

// noteTenant names the tenant that a listing covers, so that an empty table is not mistaken for a
// statement about all tenants.
func (a *App) noteTenant(ctx context.Context, s *Session) {
	switch {
	case !s.Out.Human():
	case s.Target.Tenant != "":
		a.Notef("Tenant: %s", output.Safe(s.Target.Tenant))
	case s.Target.KeyTenant != "":
		a.Notef("Tenant: %s (use --tenant to select another)", output.Safe(s.Target.KeyTenant))
	default:
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		if u, err := s.Usage.GetUsage(ctx, &pb.GetUsageRequest{}); err == nil {
			a.Notef("Tenant: %s", output.Safe(u.GetTenant()))
		}
	}
}

// Limits on retries. A cell that is electing a leader recovers within seconds.
const (
	RetryDelayMin = 50 * time.Millisecond
	RetryDelayMax = time.Second
	RetryWindow   = 10 * time.Second
)

// Dial returns a session without sending a request.
func (a *App) Dial(l *config.Loaded, r role) (*Session, error) { return a.dialCell(l, r, "") }

// dialCell is like Dial, but for calls to one cell.
func (a *App) dialCell(l *config.Loaded, r role, cellName string) (*Session, error) {
	id, err := a.ResolveTarget(l, r)
	if err != nil {
		return nil, err
	}
	id.Cell = cellName
	a.NoteAddress(l, id)
	return a.DialTarget(l, id)
}

// DialTarget returns a session for the given server and credentials.
func (a *App) DialTarget(l *config.Loaded, id Target) (*Session, error) {
	if err := CheckPlain(l, id); err != nil {
		return nil, err
	}
	cfg := ClientConfig(l, id)
	cfg.TracerProvider = a.Traces
	conn, err := client.Dial(cfg)
	if err != nil {
		return nil, &failure.Call{
			Doing: "use the address " + id.Addr, Addr: id.Addr, Identity: id.KeyName, Err: err,
		}
	}
	opts := append(conn.Options, connect.WithInterceptors(userAgent("fairlead/"+a.Version)))
	return &Session{
		Jobs:          fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, opts...),
		Bulks:         fairleadv1connect.NewBulkServiceClient(conn.HTTP, conn.URL, opts...),
		CrossTenant:   fairleadv1connect.NewCrossTenantServiceClient(conn.HTTP, conn.URL, opts...),
		Batches:       fairleadv1connect.NewBatchServiceClient(conn.HTTP, conn.URL, opts...),
		Schedules:     fairleadv1connect.NewScheduleServiceClient(conn.HTTP, conn.URL, opts...),
		Organizations: fairleadv1connect.NewOrganizationServiceClient(conn.HTTP, conn.URL, opts...),
		Tenants:       fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, opts...),
		Deletions:     fairleadv1connect.NewDeletionServiceClient(conn.HTTP, conn.URL, opts...),
		Plans:         fairleadv1connect.NewPlanServiceClient(conn.HTTP, conn.URL, opts...),
		Budgets:       fairleadv1connect.NewBudgetServiceClient(conn.HTTP, conn.URL, opts...),
		Keys:          fairleadv1connect.NewKeyServiceClient(conn.HTTP, conn.URL, opts...),
		Status:        fairleadv1connect.NewStatusServiceClient(conn.HTTP, conn.URL, opts...),
		Measures:      fairleadv1connect.NewMeasureServiceClient(conn.HTTP, conn.URL, opts...),
		Usage:         fairleadv1connect.NewUsageServiceClient(conn.HTTP, conn.URL, opts...),
		Incidents:     fairleadv1connect.NewIncidentServiceClient(conn.HTTP, conn.URL, opts...),
		History:       fairleadv1connect.NewHistoryServiceClient(conn.HTTP, conn.URL, opts...),
		Cluster:       fairleadv1connect.NewClusterServiceClient(conn.HTTP, conn.URL, opts...),
		Cells:         fairleadv1connect.NewCellServiceClient(conn.HTTP, conn.URL, opts...),
		Placement:     fairleadv1connect.NewPlacementServiceClient(conn.HTTP, conn.URL, opts...),
		Audit:         fairleadv1connect.NewAuditServiceClient(conn.HTTP, conn.URL, opts...),
		Backups:       fairleadv1connect.NewBackupServiceClient(conn.HTTP, conn.URL, opts...),
		Restores:      fairleadv1connect.NewRestoreServiceClient(conn.HTTP, conn.URL, opts...),
		Migrations:    fairleadv1connect.NewMigrationServiceClient(conn.HTTP, conn.URL, opts...),
		Contracts:     fairleadv1connect.NewContractServiceClient(conn.HTTP, conn.URL, opts...),
		Config:        l,
		Conn:          conn,
		Target:        id,
		targetFlags:   a.TargetFlags,
		lookup:        &jobLookup{},
		App:           a,
		Timeout:       l.Config.Client.RequestTimeout,
		Out:           a.Printer(l),
	}, nil
}

// ClientConfig returns the SDK's configuration for a target.
func ClientConfig(l *config.Loaded, id Target) client.Config {
	return client.Config{
		Addr: id.Addr, Token: client.Token(id.Token), AllowPlain: l.Config.Client.AllowPlain,
		CAFile: l.Config.Client.CAFile, Cell: id.Cell,
		Tenant: id.Tenant, TLS: PinnedTLS(l.Config.Client, id.Addr),
	}
}

// CheckPlain returns an error if an API key would be sent unencrypted to another machine without
// --allow-plain.
func CheckPlain(l *config.Loaded, id Target) error {
	u, problem := config.ParseURL(id.Addr)
	if problem != "" || u.Scheme != "http" || setting.Loopback(u.Hostname()) || id.Token == "" ||
		l.Config.Client.AllowPlain {
		return nil
	}
	p := failure.Usagef("use https, or --allow-plain if the network is trusted",
		"the API key was not sent to %s", id.Addr)
	p.Why = "the server is on another machine, and plain HTTP would expose the key in transit"
	return p
}

// userAgent identifies this binary in the server's log.
type userAgent string

// WrapUnary implements [connect.Interceptor].
func (u userAgent) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		req.Header().Set("User-Agent", string(u))
		return next(ctx, req)
	}
}

// WrapStreamingClient implements [connect.Interceptor].
func (u userAgent) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		conn := next(ctx, spec)
		conn.RequestHeader().Set("User-Agent", string(u))
		return conn
	}
}

// WrapStreamingHandler implements [connect.Interceptor].
func (u userAgent) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

// NoteAddress prints the server's address if it comes from a configuration file in the working
// directory. A user who unpacked someone else's directory may not expect their API key to be sent
// there.
func (a *App) NoteAddress(l *config.Loaded, id Target) {
	if l.FileFound && strings.HasPrefix(l.Source("addr"), l.File+":") {
		a.Notef("Using the address %s from %s in this directory.", id.Addr, l.File)
	}
}

// Connect loads the configuration and returns a session. Most commands start with it.
func (a *App) Connect(cmd *cobra.Command, r role) (*Session, error) {
	l, err := a.Load(cmd)
	if err != nil {
		return nil, err
	}
	s, err := a.Dial(l, r)
	if err == nil {
		a.CellStatus = s.cellStatuses(cmd.Context())
	}
	return s, err
}

// tenantValue is a flag that takes a tenant id. It rejects an empty id, because an unset shell
// variable would otherwise select the API key's own tenant.
type tenantValue struct{ ID string }

func (v *tenantValue) Type() string   { return "tenant" }
func (v *tenantValue) String() string { return v.ID }

func (v *tenantValue) Set(s string) error {
	id, err := cell.ParseTenantID("", s)
	if fe, ok := errors.AsType[*cell.FieldError](err); ok {
		return BadValue("it "+fe.Problem, fe.Remedy)
	}
	v.ID = string(id)
	return nil
}

// ConnectCell is like Connect, but for calls to one cell. An empty cellName means the only cell.
func (a *App) ConnectCell(cmd *cobra.Command, r role, cellName string) (*Session, error) {
	if err := CheckCell(cmd, cellName); err != nil {
		return nil, err
	}
	l, err := a.Load(cmd)
	if err != nil {
		return nil, err
	}
	return a.dialCell(l, r, cellName)
}
