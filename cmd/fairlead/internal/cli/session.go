package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cell/text/document"
	"github.com/fairlead/fairlead/cell/text/textfile"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// role selects which of the development server's API keys a command uses.
type role int

// The roles of commands.
const (
	RoleTenant role = iota // submits and follows jobs
	RoleWorker
	RoleAdmin
	RoleApplication // submits for every tenant
)

// Target identifies the server to call and the credentials to use.
type Target struct {
	Addr    string
	Token   string
	KeyName string // describes the API key in messages; empty if there is no key
	Cell    string // the cell to query; empty for the API key's cell, or the only one
	// Tenant is the tenant that calls act for. It is empty for the API key's own tenant.
	Tenant string
	// KeyTenant is the tenant that the API key belongs to, if that is known without asking the
	// server.
	KeyTenant string
}

// ResolveTarget selects the server and the API key. It uses the configured key or, for a loopback
// server, one of the development server's keys. Having no key is not an error, because the server
// decides whether one is required.
func (a *App) ResolveTarget(l *config.Loaded, r role) (Target, error) {
	c := l.Config.Client
	id := Target{Addr: BaseURL(c.Addr)}
	if r == RoleTenant {
		id.Tenant = a.Tenant.ID
	}
	// --as on the command line overrides an API key from the environment or a file.
	asWins := l.FromFlag("as") && !l.FromFlag("token") && !l.FromFlag("token-file")
	if l.FromFlag("as") && !asWins {
		return id, failure.Usagef("specify only one of them",
			"--as cannot be combined with --token or --token-file")
	}
	if !asWins && c.Token != "" {
		id.Token, id.KeyName = string(c.Token), "the API key from "+sourceOf(l, "token")
		return id, nil
	}
	if !asWins && c.TokenFile != "" {
		token, err := ReadToken(c.TokenFile)
		id.Token, id.KeyName = token, "the API key in "+c.TokenFile
		return id, err
	}
	return a.devIdentity(l, id, r)
}

// BaseURL expands a validated address to a full URL.
func BaseURL(addr string) string {
	u, problem := config.ParseURL(addr)
	if problem != "" {
		return addr
	}
	return strings.TrimRight(u.String(), "/")
}

func sourceOf(l *config.Loaded, key string) string {
	source := l.Source(key)
	source = strings.TrimPrefix(source, "flag ")
	return strings.TrimPrefix(source, "env ")
}

func (a *App) devIdentity(l *config.Loaded, id Target, r role) (Target, error) {
	u, problem := config.ParseURL(id.Addr)
	if as := l.Config.Client.As; problem != "" || !setting.Loopback(u.Hostname()) {
		if as != "" {
			return id, failure.Usagef("pass an API key with --token or FAIRLEAD_TOKEN",
				"--as %s selects an API key of a local fairlead dev, but %s is not local", as, id.Addr)
		}
		return id, nil
	}
	dir := l.Config.Dev.Dir
	creds, err := config.ReadCredentials(dir)
	if errors.Is(err, config.ErrNoCredentials) {
		if as := l.Config.Client.As; as != "" {
			return id, failure.Usagef("run this command in the directory where fairlead dev was "+
				"started, or pass --dev-dir", "--as %s: %s contains no API keys from fairlead dev", as, dir)
		}
		return id, nil
	}
	if err != nil {
		return id, &failure.Problem{
			Code: failure.Usage,
			What: "cannot use the API keys of the local fairlead dev", Why: err.Error(), Err: err,
		}
	}
	key, err := chooseKey(creds.Keys, l.Config.Client.As, r, id.Tenant)
	if err != nil {
		return id, err
	}
	if l.Source("addr") == "" {
		id.Addr = BaseURL(creds.Addr)
	}
	id.Token, id.KeyName = key.Secret, "the API key "+key.Name+" from "+dir
	id.KeyTenant = key.Tenant
	if tenant := cmp.Or(id.Tenant, id.KeyTenant); tenant != "" && r == RoleTenant {
		a.Notef("Using %s at %s, for tenant %s.", id.KeyName, id.Addr, output.Safe(tenant))
	} else {
		a.Notef("Using %s at %s.", id.KeyName, id.Addr)
	}
	return id, nil
}

// chooseKey returns the API key named as. If as is empty, it returns a key that suits r and can act
// for the tenant, if one is given.
func chooseKey(keys []config.CredentialKey, as string, r role, tenant string) (config.CredentialKey, error) {
	// Most keys are named after their tenant.
	if id, err := cell.ParseTenantID("--as", as); err == nil {
		as = string(id)
	}
	var names []string
	for _, k := range keys {
		names = append(names, k.Name)
		if as == k.Name {
			return k, nil
		}
	}
	if as != "" {
		remedy := "use " + strings.Join(names, ", ")
		if near, ok := document.Nearest(as, names); ok {
			remedy = "did you mean " + near + "? Available keys: " + strings.Join(names, ", ")
		}
		return config.CredentialKey{}, failure.Usagef(remedy, "fairlead dev has no API key named %.40q",
			as)
	}
	if tenant != "" || r == RoleApplication {
		return chooseKeyForTenant(keys, tenant)
	}
	suits := map[role]func(config.CredentialKey) bool{
		RoleTenant: func(k config.CredentialKey) bool {
			return k.Tenant != "" &&
				(k.May("submit") || k.May("read"))
		},
		RoleWorker: func(k config.CredentialKey) bool { return k.Tenant == "" && k.May("work") },
		RoleAdmin:  func(k config.CredentialKey) bool { return k.May("admin") },
	}[r]
	for _, k := range keys {
		if suits(k) {
			return k, nil
		}
	}
	return config.CredentialKey{}, failure.Usagef("select one with --as: "+strings.Join(names, ", "),
		"no API key of fairlead dev has the scope for this command")
}

// chooseKeyForTenant prefers the application's API key, which acts for every tenant, then the
// tenant's own key, and then an operator's.
func chooseKeyForTenant(keys []config.CredentialKey, tenant string) (config.CredentialKey, error) {
	for _, suits := range []func(config.CredentialKey) bool{
		func(k config.CredentialKey) bool { return k.Tenant == "" && k.May("submit") && k.May("read") },
		func(k config.CredentialKey) bool { return k.Tenant == tenant },
		func(k config.CredentialKey) bool { return k.May("operate") || k.May("admin") },
	} {
		if i := slices.IndexFunc(keys, suits); i >= 0 {
			return keys[i], nil
		}
	}
	return config.CredentialKey{}, failure.Usagef("select an API key with --as",
		"no API key of fairlead dev can act for tenant %.140q", tenant)
}

// tokenBytesMax limits the size of an API key file. A key has about 50 bytes.
const tokenBytesMax = 4096

// ReadToken reads an API key from a file.
func ReadToken(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", &failure.Problem{
			Code: failure.Usage, What: "cannot read the API key",
			Why: err.Error(), Remedy: "check --token-file", Err: err,
		}
	}
	token := strings.TrimSpace(string(textfile.Decode(text)))
	if token == "" || len(token) > tokenBytesMax ||
		strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", failure.Usagef("put only the secret that fairlead key create printed in the file",
			"%s does not contain an API key", path)
	}
	return token, nil
}

// Session is an authenticated connection to one server.
type Session struct {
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

// WithSession returns a RunE function that connects to the server and then calls run. Validation
// that needs no server belongs in PreRunE.
func (a *App) WithSession(
	r role, run func(*cobra.Command, []string, *Session) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		s, err := a.Connect(cmd, r)
		if err != nil {
			return err
		}
		if err := run(cmd, args, s); err != nil {
			return err
		}
		if r == RoleTenant && slices.Contains([]string{"list", "count", "failures"}, cmd.Name()) {
			a.noteTenant(cmd.Context(), s)
		}
		return nil
	}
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
		if u, err := s.Usage.GetUsage(ctx, &fairleadv1.GetUsageRequest{}); err == nil {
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
		lookup:        &jobLookup{app: a},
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

// Call makes one call within the session's timeout. doing describes the call in errors. For a few
// seconds, it retries requests that the server reports as not applied or over a rate limit.
func Call[Req, Resp any](
	ctx context.Context, s *Session, doing string, method func(context.Context, *Req) (*Resp, error), req *Req,
) (*Resp, error) {
	return CallWithTimeout(ctx, s, s.Timeout, doing, method, req)
}

// CallWithTimeout is like [Call], but with its own timeout.
func CallWithTimeout[Req, Resp any](
	ctx context.Context, s *Session, timeout time.Duration, doing string,
	method func(context.Context, *Req) (*Resp, error), req *Req,
) (*Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	backoff := client.Backoff{Min: RetryDelayMin, Max: RetryDelayMax}
	started := time.Now()
	for n := 1; ; n++ {
		resp, err := method(ctx, req)
		if err == nil {
			return resp, nil
		}
		if awaitRateLimit(ctx, err, min(timeout, RetryWindow)-time.Since(started)) {
			continue
		}
		r := rejection.From(err)
		if r.GetReason() != rejection.ReasonNotApplied || time.Since(started) > RetryWindow {
			return nil, s.CallError(doing, InterruptOr(ctx, err))
		}
		if cause := client.Pause(ctx, backoff.Next(n, r.GetRetryAfter().AsDuration())); cause != nil {
			if errors.Is(cause, failure.ErrInterrupted) {
				err = cause
			}
			return nil, s.CallError(doing, err)
		}
	}
}

// CallError wraps the error of a call with the context needed to explain it.
func (s *Session) CallError(doing string, err error) *failure.Call {
	return &failure.Call{
		Doing: doing, Addr: s.Target.Addr, Identity: s.Target.KeyName, Flags: s.targetFlags,
		Err: err,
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
		return &ValueError{Problem: "it " + fe.Problem, Remedy: fe.Remedy}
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
