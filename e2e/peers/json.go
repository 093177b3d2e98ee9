package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// plainJSON submits like an application without an SDK: JSON over HTTP/1.1, with a connection for
// each caller and an API key for each tenant.
type plainJSON struct {
	f    *fairlead
	http *http.Client
}

func (f *fairlead) dialJSON() (queue, error) {
	ca, err := os.ReadFile(f.caFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13},
		MaxIdleConnsPerHost: callers,
	}
	f.server.onClose(transport.CloseIdleConnections)
	return plainJSON{f, &http.Client{Transport: transport}}, nil
}

func (p plainJSON) submit(ctx context.Context, from sender, payloads ...[]byte) error {
	for _, payload := range payloads {
		body := fmt.Sprintf(`{"job":{"operation":%q,"idempotencyKey":%q,"payload":{"json":%q}}}`,
			operation, client.NewIdempotencyKey(), payload)
		if err := p.post(ctx, p.f.keys[tenantName(from.tenant)], body); err != nil {
			return err
		}
	}
	return nil
}

func (p plainJSON) post(ctx context.Context, key client.Token, body string) error {
	url := p.f.addr + fairleadv1connect.JobServiceSubmitProcedure
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+string(key))
	resp, err := p.http.Do(req)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, text)
	}
	return errors.Join(err, resp.Body.Close())
}

func (plainJSON) work(context.Context, int, func([]byte)) error { return errors.ErrUnsupported }
