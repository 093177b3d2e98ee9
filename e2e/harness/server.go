package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// readyTimeout limits startup. It is generous, because it only needs to catch hangs.
const readyTimeout = 60 * time.Second

// Config describes a test server.
type Config struct {
	// Dir is the state directory. The default is a temporary directory.
	Dir string
	// Tenants are the sample tenants, each with a key of its name.
	Tenants []string
	// Policy is fairlead (the default), fifo, or the path of a policy file.
	Policy string
	// Env is added to the environment, such as FAIRLEAD_DEV_LIMITS_MEMORY=1GiB.
	Env []string
}

// Server runs fairlead dev on a state directory and a port. The port is kept across restarts, so
// clients can reconnect.
type Server struct {
	keyring
	cfg     Config
	listen  string
	wrapper []string

	process *Process
	began   time.Time
}

// NewServer returns a server that does not run yet.
func NewServer(tb testing.TB, cfg Config) *Server {
	tb.Helper()
	if cfg.Dir == "" {
		cfg.Dir = tb.TempDir()
	}
	cfg.Policy = cmp.Or(cfg.Policy, "fairlead")
	port, err := launch.FreePort()
	must(tb, err)
	s := &Server{cfg: cfg, listen: "127.0.0.1:" + strconv.Itoa(port)}
	s.keyring = keyring{tb: tb, base: client.Config{Addr: "http://" + s.listen}}
	return s
}

// SetEnv changes [Config.Env] from the next launch on.
func (s *Server) SetEnv(env ...string) { s.cfg.Env = env }

// SetWrapper runs the server through a command, such as strace, from the next launch on.
func (s *Server) SetWrapper(command ...string) { s.wrapper = command }

// Dir returns the state directory.
func (s *Server) Dir() string { return s.cfg.Dir }

// Process returns the present or last process.
func (s *Server) Process() *Process { return s.process }

// Launch starts the process and does not wait until it is ready.
func (s *Server) Launch() {
	s.tb.Helper()
	args := []string{
		"dev", "--dir", s.cfg.Dir, "--listen", s.listen, "--policy", s.cfg.Policy, "--log-level", "warn",
	}
	if len(s.cfg.Tenants) > 0 {
		args = append(args, "--sample-tenant", strings.Join(s.cfg.Tenants, ","))
	}
	args = slices.Concat(s.wrapper, []string{Binary(s.tb)}, args)
	cmd := exec.CommandContext(s.tb.Context(), args[0], args[1:]...)
	cmd.Dir = s.tb.TempDir() // avoids stray configuration files
	cmd.Env = s.cfg.Env
	s.began = time.Now()
	s.process = Start(s.tb, "fairlead dev", cmd)
}

// Start launches the process, waits until it has answered a request, and returns how long that took
// from the start of the process. A server that ends instead fails the test.
func (s *Server) Start() time.Duration {
	s.tb.Helper()
	s.Launch()
	took, err := s.Ready()
	must(s.tb, err)
	return took
}

// ErrEnded is returned by [Server.Ready] when the process ended before it was ready.
var ErrEnded = errors.New("the server ended before it was ready")

// Ready waits until the process has answered a request, and returns how long that took from its
// start. It returns an error that wraps [ErrEnded], with the exit code and the output, when it
// ended instead.
func (s *Server) Ready() (time.Duration, error) {
	ctx, abort := context.WithCancelCause(s.tb.Context())
	defer abort(nil)
	err := launch.Until(ctx, readyTimeout, pollInterval(s.tb), func(ctx context.Context) error {
		if code, err := s.process.Wait(0); err == nil {
			abort(fmt.Errorf("%w: exit code %d, output:\n%s", ErrEnded, code, s.process.Output()))
		}
		return s.probe(ctx)
	})
	return time.Since(s.began), err
}

// probe makes one request that only a server in full working order answers.
func (s *Server) probe(ctx context.Context) error {
	// Package config can read this file, but would link the whole server into every test binary.
	text, err := os.ReadFile(filepath.Join(s.cfg.Dir, "credentials.json"))
	if err != nil {
		return err
	}
	var creds struct {
		Addr string
		Keys []struct{ Name, Secret string }
	}
	if err := json.Unmarshal(text, &creds); err != nil {
		return err
	}
	if creds.Addr != s.Addr() {
		return fmt.Errorf("the credentials are for %s", creds.Addr)
	}
	s.keys = make(map[string]client.Token, len(creds.Keys))
	for _, k := range creds.Keys {
		s.keys[k.Name] = client.Token(k.Secret)
	}
	_, err = s.Status(ctx)
	return err
}

// Status returns the cell's status.
func (s *Server) Status(ctx context.Context) (*fairleadv1.GetStatusResponse, error) {
	conn, err := client.Dial(s.ClientConfig("admin"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return fairleadv1connect.NewStatusServiceClient(conn.HTTP,
		conn.URL, conn.Options...).GetStatus(ctx, &fairleadv1.GetStatusRequest{})
}

// Kill kills the process without letting it clean up.
func (s *Server) Kill() {
	s.tb.Helper()
	s.process.Kill()
}
