package otlp

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

const postTimeoutDefault = 10 * time.Second

// exporterVariable returns OTEL_EXPORTER_OTLP_TRACES_name, or else OTEL_EXPORTER_OTLP_name.
func exporterVariable(name string) string {
	return cmp.Or(strings.TrimSpace(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name)),
		strings.TrimSpace(os.Getenv("OTEL_EXPORTER_OTLP_"+name)))
}

// newClient returns a client that follows the exporter's variables. The client is usable even with
// an error, which lists the variables that it ignores.
func newClient(endpoint string, stopping <-chan struct{}) (*client, error) {
	header, headerErr := headerFromEnv()
	timeout, timeoutErr := timeoutFromEnv()
	roots, rootsErr := rootsFromEnv()
	certificates, certificatesErr := certificatesFromEnv()
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute,
		TLSHandshakeTimeout: postTimeoutDefault,
		TLSClientConfig:     &tls.Config{RootCAs: roots, Certificates: certificates},
	}
	return &client{
		endpoint: endpoint, header: header, stopping: stopping,
		http: &http.Client{Transport: transport, Timeout: timeout},
		json: strings.EqualFold(exporterVariable("PROTOCOL"), "http/json"),
		gzip: strings.EqualFold(exporterVariable("COMPRESSION"), "gzip"),
	}, errors.Join(headerErr, timeoutErr, rootsErr, certificatesErr)
}

// headerFromEnv never quotes the variable, which usually holds a credential.
func headerFromEnv() (header http.Header, err error) {
	header = http.Header{}
	for pair := range strings.SplitSeq(exporterVariable("HEADERS"), ",") {
		name, escaped, found := strings.Cut(pair, "=")
		value, escapeErr := url.PathUnescape(escaped)
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		valid := httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value)
		if found && valid && escapeErr == nil {
			header.Set(name, value)
		} else if pair != "" {
			err = errors.New("OTEL_EXPORTER_OTLP_HEADERS has an invalid header: write it as a=b,c=d")
		}
	}
	return header, err
}

func timeoutFromEnv() (time.Duration, error) {
	text := exporterVariable("TIMEOUT")
	if text == "" {
		return postTimeoutDefault, nil
	}
	milliseconds, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return postTimeoutDefault,
			fmt.Errorf("OTEL_EXPORTER_OTLP_TIMEOUT is %.40q: give a number of milliseconds", text)
	}
	return time.Duration(milliseconds) * time.Millisecond, nil
}

// rootsFromEnv returns nil for the system's authorities.
func rootsFromEnv() (*x509.CertPool, error) {
	path := exporterVariable("CERTIFICATE")
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_CERTIFICATE: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_CERTIFICATE: %s has no PEM certificate", path)
	}
	return roots, nil
}

func certificatesFromEnv() ([]tls.Certificate, error) {
	path := exporterVariable("CLIENT_CERTIFICATE")
	if path == "" {
		return nil, nil
	}
	certificate, err := tls.LoadX509KeyPair(path, exporterVariable("CLIENT_KEY"))
	if err != nil {
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE or its key: %w", err)
	}
	return []tls.Certificate{certificate}, nil
}
