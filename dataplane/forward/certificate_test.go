package forward

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/gateway"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// If no leader is reachable because a certificate has expired, the error names that certificate.
func TestExpiredCertificateIsNamed(t *testing.T) {
	t.Parallel()
	submit := func(w *tlsCluster) string {
		_, err := w.jobs(t).Submit(t.Context(), &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op"},
		})
		if err == nil {
			t.Fatal("a request succeeded with an expired certificate")
		}
		return err.Error()
	}
	brief := func(c *Config) { c.ParkMax, c.ProbeSilence = 2*time.Second, 4*time.Second }
	t.Run("gateway", func(t *testing.T) {
		t.Parallel()
		w := newTLSCluster(t, brief)
		cert := w.ca.issueUntil("gateway/g-1", time.Now().Add(-time.Minute))
		w.fwd.cfg.Transport = func(gateway.Peer) http.RoundTripper {
			rt := w.transport(t, nil)
			// as agents do
			rt.TLSClientConfig.GetClientCertificate = func(
				*tls.CertificateRequestInfo,
			) (*tls.Certificate, error) {
				leaf, err := x509.ParseCertificate(cert.Certificate[0])
				return nil, errors.Join(err, x509.CertificateInvalidError{
					Cert: leaf, Reason: x509.Expired,
				})
			}
			return rt
		}
		text := submit(w)
		if !strings.Contains(text, "the certificate of this gateway has expired") {
			t.Error(text)
		}
	})
	t.Run("cell", func(t *testing.T) {
		t.Parallel()
		w := newTLSCluster(t, brief)
		for _, name := range []string{"a-1", "a-2"} {
			s := w.servers[name]
			s.TLS.GetCertificate = nil
			s.TLS.Certificates = []tls.Certificate{
				w.ca.issueUntil("cell/"+name, time.Now().Add(-time.Minute)),
			}
		}
		if text := submit(w); !strings.Contains(text, "the certificate of a-") {
			t.Error(text)
		}
	})
}
