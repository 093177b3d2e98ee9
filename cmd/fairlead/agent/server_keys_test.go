package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

func withFirstKey(secret controlserver.Secret) agentconfig.Server {
	return agentconfig.Server{PlainHTTP: true, FirstAdminKey: setting.Secret(secret.Reveal())}
}

func writeKeyFile(t *testing.T, secret controlserver.Secret) string {
	path := filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(path, []byte(secret.Reveal()), 0o600))
	return path
}

func (s *Server) grants(secret controlserver.Secret, permission cell.Permission) bool {
	caller, _ := s.control.server.Lookup(secret.Hash())
	return slices.Contains(caller.Permissions, permission)
}

// revoke revokes an API key with the admin's.
func (s *Server) revoke(t *testing.T, admin, secret controlserver.Secret) {
	addr := "http://" + s.listener.Addr().String()
	web, err := client.NewHTTPClient(addr, client.ProtocolAuto, nil)
	check(t, err)
	defer web.CloseIdleConnections()

	conn, err := client.Dial(
		client.Config{Addr: addr, Token: client.Token(admin.Reveal()), HTTPClient: web})
	check(t, err)
	caller, _ := s.control.server.Lookup(secret.Hash())
	_, err = rpc.NewKeyServiceClient(conn.HTTP, conn.URL, conn.Options...).
		RevokeKey(t.Context(), &pb.RevokeKeyRequest{Id: caller.Key})
	check(t, err)
}

func TestFirstAdminKeyIsAddedOnlyOnce(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig(t.TempDir(), "127.0.0.1:0")
	first, second := controlserver.NewSecret(), controlserver.NewSecret()
	start := func(step string, given controlserver.Secret, valid bool, then func(*Server)) {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		check(t, err)
		cfg.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		s, err := StartServer(t.Context(), cfg, withFirstKey(given))
		check(t, err)
		defer func() { check(t, errors.Join(s.Close(), log.Close())) }()

		logged, err := os.ReadFile(log.Name())
		check(t, err)
		warned := strings.Contains(string(logged), "first-admin-key")
		if got := s.grants(given, cell.PermissionAdmin); got != valid || warned == valid {
			t.Errorf("%s: valid is %v and warned is %v, want %v and %v", step, got, warned, valid, !valid)
		}
		if s.AdminKey != "" || strings.Contains(string(logged), given.Reveal()) {
			t.Errorf("%s: the server shows an API key", step)
		}
		if then != nil {
			then(s)
		}
	}

	start("a new server", first, true, nil)
	start("a changed value", second, false, nil)
	start("a restart", first, true, func(s *Server) {
		check(t, s.addAdminKey(t.Context(), second))
		s.revoke(t, second, first)
	})
	start("a revoked API key", first, false, func(s *Server) {
		for range state.KeysEndedMax {
			other := controlserver.NewSecret()
			check(t, s.addAdminKey(t.Context(), other))
			s.revoke(t, second, other)
		}
		if _, stored := s.control.machine.View().KeyByHash(first.Hash()); stored {
			t.Fatal("the revoked API key is still stored, so the next step would prove nothing")
		}
	})
	start("a forgotten API key", first, false, nil)
}

// Compose starts an application as soon as the server passes a health check.
func TestGivenKeysAreValidBeforeTheServerServes(t *testing.T) {
	t.Parallel()
	admin, worker := controlserver.NewSecret(), controlserver.NewSecret()
	a, err := newAgent(DefaultConfig(t.TempDir(), "127.0.0.1:0"), ServerName)
	check(t, err)
	s := &Server{Agent: a, options: withFirstKey(admin)}
	s.options.WorkerKeyFile = writeKeyFile(t, worker)
	defer func() { check(t, s.Close()) }()

	check(t, s.tune(t.Context()))
	_, _, err = s.startRoles(t.Context())
	check(t, err)
	if !s.grants(admin, cell.PermissionAdmin) || !s.grants(worker, cell.PermissionWork) {
		t.Error("an API key is missing when the server is about to serve")
	}
}

func TestFirstAdminKeyIsAddedAfterAFailedStart(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig(t.TempDir(), "127.0.0.1:0")
	first, inFile := controlserver.NewSecret(), controlserver.NewSecret()
	options := withFirstKey(first)
	options.WorkerKeyFile = writeKeyFile(t, first)
	_, err := StartServer(t.Context(), cfg, options)
	if !strings.Contains(fmt.Sprint(err), "the same API key") {
		t.Fatalf("got %v, want the workers' API key to be rejected", err)
	}

	options.WorkerKeyFile, options.AdminKeyFile = "", writeKeyFile(t, inFile)
	s, err := StartServer(t.Context(), cfg, options)
	check(t, err)
	if !s.grants(first, cell.PermissionAdmin) || !s.grants(inFile, cell.PermissionAdmin) {
		t.Error("want both admin API keys to be valid")
	}
	check(t, s.Close())
}

func TestAdminKeyFileDoesNotReviveARevokedKey(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig(t.TempDir(), "127.0.0.1:0")
	cfg.Logger = slog.New(slog.DiscardHandler)
	start := func(inFile controlserver.Secret, valid bool) *Server {
		options := agentconfig.Server{PlainHTTP: true, AdminKeyFile: writeKeyFile(t, inFile)}
		s, err := StartServer(t.Context(), cfg, options)
		check(t, err)
		if got := s.grants(inFile, cell.PermissionAdmin); got != valid {
			t.Errorf("the file's API key: valid is %v, want %v", got, valid)
		}
		return s
	}

	leaked, admin := controlserver.NewSecret(), controlserver.NewSecret()
	s := start(leaked, true)
	check(t, s.addAdminKey(t.Context(), admin))
	s.revoke(t, admin, leaked)
	for range 2 * state.KeysEndedMax {
		_, err := s.control.server.Keys().CreateKey(t.Context(), &pb.CreateKeyRequest{
			Scopes: []pb.Scope{pb.Scope_SCOPE_WORK}, Lifetime: durationpb.New(1),
		})
		check(t, err)
	}
	check(t, s.Close())

	check(t, start(leaked, false).Close())
	check(t, start(controlserver.NewSecret(), true).Close())
}
