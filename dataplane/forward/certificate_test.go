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
	"github.com/fairlead/fairlead/proto/rejection"
)

// If no leader is reachable because a certificate has expired, the error names that certificate.
func TestExpiredCertificateIsNamed(t *testing.T) {
	t.Parallel()
	// The message names the certificate only after the first probe has failed.
	awaitRejection := func(t *testing.T, w *tlsCluster, want string) {
		t.Helper()
		jobs, deadline := w.jobs(t), time.Now().Add(waitMax)
		for {
			_, err := jobs.Submit(t.Context(), &fairleadv1.SubmitRequest{
				Job: &fairleadv1.JobSpec{Operation: "op"},
			})
			if rejection.From(err).GetReason() != rejection.ReasonNotApplied ||
				time.Now().After(deadline) {
				t.Fatalf("Submit: %v, want a rejection with %q", err, want)
			}
			if strings.Contains(err.Error(), want) {
				return
			}
		}
	}
	brief := func(c *Config) { c.ParkMax = 200 * time.Millisecond }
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
		awaitRejection(t, w, "the certificate of this gateway has expired")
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
		awaitRejection(t, w, "the certificate of a-")
	})
}
