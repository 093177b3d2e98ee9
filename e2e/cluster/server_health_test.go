package cluster

import (
	"encoding/json"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
)

func TestServerRaisesNoFalseAlarms(t *testing.T) {
	harness.NeedCluster(t)
	s := startServer(t, t.TempDir(), "--log-format json --log-level debug")
	if out := mustOutput(t, s.command("cluster get")); strings.Contains(out, "upgrade") {
		t.Error(out)
	}

	_, port, _ := net.SplitHostPort(strings.TrimPrefix(s.Addr, "https://"))
	check, err := harness.Dialer(t)(t.Context(), "tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	check.Close()
	harness.Eventually(t, serverTimeout, "the TCP health check is logged", func() bool {
		return strings.Contains(s.process.Output(), "TLS handshake")
	})
	s.process.Terminate(serverTimeout)

	for line := range strings.Lines(s.process.Output()) {
		var record struct{ Level string }
		err := json.Unmarshal([]byte(line), &record)
		if err != nil || (strings.Contains(line, "TLS handshake") && record.Level != "DEBUG") {
			t.Errorf("the log has the line %s", line)
		}
	}
}

func TestServerWatchesItsKeys(t *testing.T) {
	harness.NeedCluster(t)
	dir := t.TempDir()
	s := startServer(t, dir, "")
	created := mustOutput(t, s.command("key create --scope read --description reports"))
	secret := regexp.MustCompile(`flk_\S+`).FindString(created)

	for range 5 {
		mustFail(t, s.command("job submit op --tenant acme --token "+secret), "scope")
	}
	harness.Eventually(t, serverTimeout, "the status names the key", func() bool {
		harness.Pause(t, time.Second)
		return strings.Contains(mustOutput(t, s.command("status")), "reports lacks the scope submit")
	})

	s.process.Terminate(serverTimeout)
	out := mustOutput(t, startServer(t, dir, "").command("key list --token "+s.AdminKey))
	if !regexp.MustCompile(`live +\S+ +\d\S* +reports`).MatchString(out) {
		t.Errorf("the restart has lost the key's last use:\n%s", out)
	}
}
