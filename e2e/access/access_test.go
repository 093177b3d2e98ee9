package access

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	// bystander is a tenant that no request acts for. Only platform keys may see its name, and no
	// caller may see its payload.
	bystander = "bystander"
	payload   = `"for-its-own-eyes"`
	// manyBadKeys prevents the throttling of invalid API keys.
	manyBadKeys = "_LIMITS_BAD_KEYS_PER_ADDRESS_RATE=10000"
)

func TestMain(m *testing.M) {
	harness.SetParallel(4)
	os.Exit(harness.Main(m, nil))
}

func TestDev(t *testing.T) {
	testenv.NeedFull(t, "it calls every procedure with every kind of API key")
	t.Parallel()
	s := harness.NewServer(t, harness.Config{
		Tenants: []string{"globex", bystander}, Env: []string{"FAIRLEAD_DEV" + manyBadKeys},
	})
	s.Start()
	newMatrix(t, s.ClientConfig).run(s.Addr())
}

func TestCluster(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"globex", bystander},
		Each: func(a *harness.Agent) {
			if a.Role != "cell" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT"+manyBadKeys)
			}
		},
	})
	m := newMatrix(t, c.ClientConfig)
	m.run(c.Addr())
	m.run("https://" + c.Agents("control")[0].API())
}

// matrix tries every procedure with every identity, or with a sample unless the run is full. Each
// request names the bystander's job if it has a field for one.
type matrix struct {
	t          *testing.T
	config     client.Config
	rules      map[string]Rule
	identities map[string]identity
	jobs       rpc.JobServiceClient // the bystander's
	job        string
	marked     int // the number of objects with the marker, for their ids
}

type identity struct {
	secret string
	caller *cell.Caller // nil unless the key is live
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newMatrix(t *testing.T, config func(key string) client.Config) *matrix {
	t.Helper()
	admin, own := must(client.Dial(config("admin"))), must(client.Dial(config(bystander)))
	t.Cleanup(admin.Close)
	t.Cleanup(own.Close)
	m := &matrix{
		t: t, config: config("admin"), rules: Rules(t),
		jobs: rpc.NewJobServiceClient(own.HTTP, own.URL),
	}
	must(rpc.NewOrganizationServiceClient(admin.HTTP, admin.URL).
		CreateOrganization(t.Context(), &pb.CreateOrganizationRequest{Id: "group"}))
	must(rpc.NewTenantServiceClient(admin.HTTP, admin.URL).
		CreateTenant(t.Context(), &pb.CreateTenantRequest{Id: "acme", Organization: "group"}))
	m.createKeys(rpc.NewKeyServiceClient(admin.HTTP, admin.URL))
	harness.Eventually(t, time.Minute, "the bystander has a job", func() bool {
		resp, err := m.jobs.Submit(t.Context(), &pb.SubmitRequest{Job: &pb.JobSpec{
			Operation: bystander, Payload: &pb.Payload{Body: &pb.Payload_Json{Json: payload}},
		}})
		m.job = resp.GetJobId()
		return err == nil
	})
	return m
}

func (m *matrix) createKeys(keys rpc.KeyServiceClient) {
	ctx := m.t.Context()
	revoked := must(keys.CreateKey(ctx, &pb.CreateKeyRequest{
		Scopes: []pb.Scope{pb.Scope_SCOPE_ADMIN},
	}))
	must(keys.RevokeKey(ctx, &pb.RevokeKeyRequest{Id: revoked.GetKey().GetId()}))
	m.identities = map[string]identity{
		"no key":  {},
		"unknown": {secret: "flk_" + strings.Repeat("Z", 43)},
		"revoked": {secret: revoked.GetSecret()},
	}
	add := func(owner string, c cell.Caller, scopes ...string) {
		for _, scope := range scopes {
			req := &pb.CreateKeyRequest{
				Tenant: string(c.Tenant), Organization: string(c.Organization),
			}
			c.Permissions = nil
			for name := range strings.SplitSeq(scope, ",") {
				req.Scopes = append(req.Scopes,
					pb.Scope(pb.Scope_value["SCOPE_"+strings.ToUpper(name)]))
				c.Permissions = append(c.Permissions, must(cell.ParsePermission("scope", name)))
			}
			key := must(keys.CreateKey(ctx, req))
			m.identities[owner+" "+scope] = identity{key.GetSecret(), new(c)}
		}
	}
	add("platform", cell.Caller{}, "submit", "read", "work", "operate", "admin", "provision")
	add("organization", cell.Caller{Organization: "group"}, "submit", "read")
	add("tenant", cell.Caller{Tenant: "acme"}, "submit", "work", "submit,read", "read")
}

func (m *matrix) run(addr string) {
	dial := func(who string, named cell.TenantID) *client.Conn {
		cfg := m.config
		cfg.Addr = addr
		cfg.Token = client.Token(m.identities[who].secret)
		cfg.Tenant = string(named)
		conn := must(client.Dial(cfg))
		m.t.Cleanup(conn.Close)
		return conn
	}
	newest := dial("tenant read", "")
	harness.Eventually(m.t, time.Minute, "the gateway knows the newest API key and tenant",
		func() bool {
			_, err := m.call(newest, rpc.JobServiceListJobsProcedure)
			return err == nil
		})
	sample := []string{"revoked", "platform operate", "tenant submit,read"}
	for _, who := range testenv.Size(sample, slices.Sorted(maps.Keys(m.identities))) {
		m.tryStream(dial(who, ""), who)
		for _, named := range []cell.TenantID{"", "acme", "globex"} {
			conn := dial(who, named)
			for _, procedure := range slices.Sorted(maps.Keys(m.rules)) {
				problem := m.try(conn, procedure, m.identities[who].caller, named)
				if problem != "" {
					m.t.Errorf("%s by %s for %q: %s", procedure, who, named, problem)
				}
			}
		}
	}
	m.searchForMarker(dial)
	job := must(m.jobs.GetJob(m.t.Context(), &pb.GetJobRequest{JobId: m.job})).GetJob()
	if job.GetState() != pb.JobState_JOB_STATE_READY {
		m.t.Errorf("the bystander's job has changed: %v", job)
	}
}

// try makes one call, and describes any unexpected response.
func (m *matrix) try(
	conn *client.Conn, procedure string, c *cell.Caller, named cell.TenantID,
) string {
	tenants := map[cell.TenantID]cell.OrganizationID{"acme": "group", "globex": ""}
	want := m.rules[procedure].Answer(c, named, tenants)
	response, err := m.call(conn, procedure)
	if err != nil {
		response += err.Error()
	}
	operator := c != nil && (c.May(cell.PermissionOperate) || c.May(cell.PermissionAdmin))
	switch got := rejectionCode(err); {
	case got != want && want == 0:
		return "unexpected rejection: " + err.Error()
	case got != want:
		return "want " + want.String() + ", got " + cmp.Or(response, "success")
	case strings.Contains(response, payload), !operator && strings.Contains(response, bystander):
		return "the response reveals the bystander: " + response
	}
	for who, id := range m.identities {
		if id.secret != "" && strings.Contains(response, id.secret) {
			return "the response reveals the secret of " + who
		}
	}
	return ""
}

// rejectionCode returns the code of an authorization error or a server failure. It is 0 if the
// request passed the gateway and its handler rejected it.
func rejectionCode(err error) connect.Code {
	code := connect.CodeOf(err)
	if code == connect.CodeUnauthenticated || code == connect.CodePermissionDenied ||
		code == connect.CodeInternal || rejection.From(err).GetField() == "Fairlead-Tenant" {
		return code
	}
	return 0
}

// call returns the encoded response. Messages are sent as the unknown fields of an empty message.
func (m *matrix) call(conn *client.Conn, procedure string) (response string, err error) {
	method := m.rules[procedure].Method
	typed, request := dynamicpb.NewMessage(method.Input()), connect.NewRequest(&emptypb.Empty{})
	fields := `{"jobId": "` + m.job + `", "jobIds": ["` + m.job + `"], "agent": "dev"}`
	lenient := protojson.UnmarshalOptions{DiscardUnknown: true}
	_ = lenient.Unmarshal([]byte(fields), typed) // a field of another type stays empty
	request.Msg.ProtoReflect().SetUnknown(must(proto.Marshal(typed)))

	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	c := connect.NewClient[emptypb.Empty, emptypb.Empty](conn.HTTP, conn.URL+procedure)
	if !method.IsStreamingClient() && !method.IsStreamingServer() {
		resp, err := c.CallUnary(ctx, request)
		if err != nil {
			return "", err
		}
		return string(resp.Msg.ProtoReflect().GetUnknown()), nil
	}
	stream, err := c.CallServerStream(ctx, request)
	if err != nil {
		return "", err
	}
	var all []byte
	for stream.Receive() {
		all = append(all, stream.Msg().ProtoReflect().GetUnknown()...)
	}
	return string(all), cmp.Or(stream.Err(), stream.Close())
}
