package sdk

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

// upstreams describes the two gateways behind a load balancer.
type upstreams struct {
	addresses [2]string
	caFile    string
	tlsDir    string // holds a certificate for api.example.com and 127.0.0.1
}

// balancers maps each load balancer to a function that starts it at an address.
var balancers = map[string]func(t *testing.T, address string, to upstreams){
	"nginx": startNginx, "haproxy": startHAProxy, "tcp": startForwarder,
}

// issueGatewayCertificate writes a gateway's certificate to pki, with the guide's name in it.
func issueGatewayCertificate(t *testing.T, pki, name, ip string) {
	must(t, os.RemoveAll(filepath.Join(pki, name)))
	agent := name + "=gateway@" + ip + ",api.example.com,127.0.0.1"
	output(t, command(t, harness.Binary(t), "cluster", "prepare", "--dir", pki, "--agent", agent))
}

// startBalancer returns the URL of a load balancer that passes requests on.
func startBalancer(t *testing.T, name string, to upstreams) string {
	address := harness.FreeAddress(t)
	balancers[name](t, address, to)

	c := to.client(t, client.ProtocolHTTP1)
	defer c.CloseIdleConnections()
	harness.Eventually(t, patience, name+" forwards", func() bool {
		return isHealthy(t.Context(), c, address)
	})
	return "https://" + address
}

// client returns an HTTP client that trusts the gateways and their load balancers.
func (u upstreams) client(t *testing.T, protocol client.Protocol) *http.Client {
	pem, err := os.ReadFile(u.caFile)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)

	c, err := client.NewHTTPClient("https://127.0.0.1", protocol, &tls.Config{RootCAs: roots})
	must(t, err)
	transport, _ := c.Transport.(*http.Transport)
	transport.Proxy = nil
	t.Cleanup(c.CloseIdleConnections)
	return c
}

func isHealthy(ctx context.Context, c *http.Client, address string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/-/health", nil)
	if err != nil {
		return false
	}
	resp, err := c.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()

	_, err = io.Copy(io.Discard, resp.Body)
	return err == nil && resp.StatusCode == http.StatusOK
}

// guideConfig returns the guide's configuration for a program, with other addresses and paths.
func guideConfig(t *testing.T, program string, to upstreams, replacements ...string) string {
	guide, err := os.ReadFile(checkout(t, "docs/operate/load-balancers.md"))
	must(t, err)
	block := regexp.MustCompile("(?s)```" + program + "\n(.*?)```").FindSubmatch(guide)
	if block == nil {
		t.Fatalf("the guide has no configuration for %s", program)
	}

	replacements = append(replacements, "/etc/"+program+"/fairlead-ca.crt", to.caFile,
		"10.0.0.21:7700", to.addresses[0], "10.0.0.22:7700", to.addresses[1])
	return strings.NewReplacer(replacements...).Replace(string(block[1]))
}

func startNginx(t *testing.T, address string, to upstreams) {
	const preamble = `daemon off; master_process off; pid nginx.pid; events {}
		http { access_log off; client_body_temp_path tmp; proxy_temp_path tmp;
		fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	`
	dir := t.TempDir()
	config := preamble + guideConfig(t, "nginx", to,
		"listen 443", "listen "+address, "/etc/nginx/api", filepath.Join(to.tlsDir, "agent")) + "}"
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))

	harness.Start(t, "nginx", command(t, "nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr"))
}

func startHAProxy(t *testing.T, address string, to upstreams) {
	dir := t.TempDir()
	pem, path := filepath.Join(dir, "api.pem"), filepath.Join(dir, "haproxy.cfg")

	certificate, err := os.ReadFile(filepath.Join(to.tlsDir, "agent.crt"))
	must(t, err)
	key, err := os.ReadFile(filepath.Join(to.tlsDir, "agent.key"))
	must(t, err)
	must(t, os.WriteFile(pem, slices.Concat(certificate, key), 0o600))

	config := guideConfig(t, "haproxy", to, "bind :443", "bind "+address, "/etc/haproxy/api.pem", pem)
	must(t, os.WriteFile(path, []byte(config), 0o600))

	// Without -n, HAProxy sizes its tables for the limit on open files, which can be a billion.
	harness.Start(t, "haproxy", command(t, "haproxy", "-db", "-n", "200", "-f", path))
}

// startForwarder acts like a Kubernetes Service. It sends new connections to the healthy gateways
// in turn, and leaves open connections alone.
func startForwarder(t *testing.T, address string, to upstreams) {
	ctx, listener := t.Context(), harness.ListenAt(t, address)

	var unhealthy [2]atomic.Bool
	for i, gateway := range to.addresses {
		probes := to.client(t, client.ProtocolHTTP1)
		go func() {
			for client.Pause(ctx, 500*time.Millisecond) == nil {
				unhealthy[i].Store(!isHealthy(ctx, probes, gateway))
			}
		}()
	}

	go func() {
		for turn := 0; ; turn++ {
			near, err := listener.Accept()
			if err != nil {
				return
			}

			first := turn % 2
			if unhealthy[first].Load() {
				first = 1 - first
			}
			go splice(ctx, near, to.addresses[first], to.addresses[1-first])
		}
	}()
}

// splice joins a connection to the first address that accepts one, until either side closes.
func splice(ctx context.Context, near net.Conn, addresses ...string) {
	defer near.Close()
	for _, address := range addresses {
		far, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			continue
		}

		go func() {
			_, _ = io.Copy(far, near) // an error ends the connection, as EOF does
			far.Close()
		}()
		_, _ = io.Copy(near, far)
		return
	}
}
