//go:build linux

package external

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
)

const (
	password = "correct-horse"
	nobody   = 65534 // PostgreSQL refuses to run as root
)

// postgres is a PostgreSQL server that the test starts.
type postgres struct {
	t        *testing.T
	bin, dir string
	port     int
	url      string
	server   *exec.Cmd
}

func startPostgres(t *testing.T) *postgres {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if path, err := exec.LookPath("initdb"); err == nil {
		found = append(found, path)
	}
	if len(found) == 0 {
		t.Skip("there is no PostgreSQL: install it, or put initdb into PATH")
	}
	p := &postgres{t: t, bin: filepath.Dir(found[0])}
	var err error
	p.dir, err = os.MkdirTemp("", "fairlead-pg-") //nolint:usetesting // another user needs access
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(p.dir) })
	must(t, os.WriteFile(filepath.Join(p.dir, "password"), []byte(password), 0o644))
	if os.Geteuid() == 0 {
		must(t, os.Chown(p.dir, nobody, nobody))
	}
	_, err = launch.Output(p.command("initdb", "--no-sync", "--username=app", "--auth=password",
		"--pwfile=password", "--encoding=UTF8", "--locale=C"))
	must(t, err)
	p.port, err = launch.FreePort()
	must(t, err)
	p.url = fmt.Sprintf("postgres://app:%s@127.0.0.1:%d/postgres", password, p.port)
	t.Cleanup(p.crash)
	p.start()
	return p
}

func (p *postgres) command(name string, args ...string) *exec.Cmd {
	ctx := context.WithoutCancel(p.t.Context()) // crash ends the server, with its children
	cmd := exec.CommandContext(ctx, filepath.Join(p.bin, name), append(args, "-D", "data")...)
	cmd.Dir, cmd.SysProcAttr = p.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT}
	if os.Geteuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	return cmd
}

func (p *postgres) start() {
	p.server = p.command("postgres", "-F", "-h", "127.0.0.1", "-p", strconv.Itoa(p.port), "-k", "")
	must(p.t, p.server.Start())
	harness.Eventually(p.t, patience, "PostgreSQL answers", func() bool {
		conn, err := pgx.Connect(p.t.Context(), p.url)
		return err == nil && conn.Close(p.t.Context()) == nil
	})
}

// crash ends all the server's processes without a checkpoint. The next start recovers from the log.
func (p *postgres) crash() {
	if p.server.Process != nil {
		_ = p.server.Process.Signal(syscall.SIGQUIT)
		_ = p.server.Wait()
	}
}
