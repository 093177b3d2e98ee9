package identity

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// Store holds an agent's identity, loaded from its directory. It is safe for concurrent use.
type Store struct {
	dir        string
	now        func() time.Time
	renews     bool // the store was created by Open
	renewedDir string

	changing sync.Mutex // serializes the writers of current
	current  atomic.Pointer[credentials]
}

// credentials is an immutable set of credentials that were loaded together.
type credentials struct {
	id          Identity
	provisioned Identity        // in the directory, before any renewal
	cert        tls.Certificate // followed by the CA certificate, which joining agents pin
	leaf        *x509.Certificate
	roots       *x509.CertPool
	authority   []byte // the contents of ca.crt
	gossip      [][]byte
	ca          *CA // nil without ca.key
}

// Load reads an agent's directory. It returns a *[FileError] naming any file that is missing, is
// readable by others, does not match the other files, or has a certificate that is not currently
// valid.
func Load(dir string) (*Store, error) { return load(dir, time.Now) }

func load(dir string, now func() time.Time) (*Store, error) {
	return initStore(&Store{dir: dir, now: now})
}

// Reload rereads the directory. Later handshakes use the new files, and open connections are
// unaffected. It returns an error and changes nothing if the directory is unusable or belongs to
// another agent.
func (s *Store) Reload() error {
	s.changing.Lock()
	defer s.changing.Unlock()
	creds, err := s.read()
	if err != nil {
		return err
	}
	if was := s.Identity(); creds.id != was {
		return badFile(filepath.Join(s.dir, CertFile), "restart the agent to change its identity",
			"belongs to %s, but this agent is %s", creds.id, was)
	}
	s.current.Store(creds)
	return nil
}

// Identity returns the agent's identity, which never changes.
func (s *Store) Identity() Identity { return s.current.Load().id }

// Expires returns when the agent's certificate expires.
func (s *Store) Expires() time.Time { return s.current.Load().leaf.NotAfter }

// GossipKeys returns the gossip encryption keys, primary first, or none if the file is absent.
func (s *Store) GossipKeys() [][]byte { return s.current.Load().gossip }

// CA returns the certificate authority if the agent has its key, and nil otherwise.
func (s *Store) CA() *CA { return s.current.Load().ca }

func readCredentials(dir string, now time.Time) (*credentials, error) {
	at := func(name string) string { return filepath.Join(dir, name) }
	creds := &credentials{roots: x509.NewCertPool()}
	var err error
	if creds.authority, err = readFile(at(CAFile)); err != nil {
		return nil, err
	}

	authorities, err := parseAuthorities(creds.authority)
	if err != nil {
		return nil, cannotBe("used", at(CAFile), err)
	}

	for _, c := range authorities {
		creds.roots.AddCert(c)
	}

	if err := creds.readAgent(at(CertFile), at(KeyFile), authorities, now); err != nil {
		return nil, err
	}
	if err := creds.readGossip(at(GossipFile)); err != nil {
		return nil, err
	}
	return creds, creds.readCA(at(CAKeyFile))
}

// parseAuthorities reads a bundle of authorities of one cluster.
func parseAuthorities(text []byte) ([]*x509.Certificate, error) {
	certs, err := parseCertificates(text)
	if err != nil {
		return nil, err
	}

	first := ""
	for i, c := range certs {
		id, err := clusterOf(c)
		if err != nil {
			return nil, err
		}
		if i > 0 && id != first {
			return nil, fmt.Errorf("it has the CAs of two clusters, %s and %s", first, id)
		}
		first = id
	}
	return certs, nil
}

const reissueRemedy = "create a new one with fairlead tls cert"

func (creds *credentials) readAgent(
	certPath, keyPath string, authorities []*x509.Certificate, now time.Time,
) error {
	text, err := readFile(certPath)
	if err != nil {
		return err
	}

	certs, err := parseCertificates(text)
	if err != nil {
		return badFile(certPath, reissueRemedy, "cannot be used: %w", err)
	}

	creds.leaf = certs[0]
	if creds.id, err = Of(creds.leaf); err != nil {
		return badFile(certPath, reissueRemedy, "is not an agent certificate: %w", err)
	}

	keyText, err := ReadSecret(keyPath)
	if err != nil {
		return err
	}

	key, err := parseKey(keyText)
	if err != nil {
		return badFile(keyPath, reissueRemedy, "cannot be used: %w", err)
	}
	if !key.PublicKey.Equal(creds.leaf.PublicKey) {
		return badFile(keyPath, reissueRemedy, "is not the key of %s", certPath)
	}

	chains, err := creds.leaf.Verify(x509.VerifyOptions{
		Roots:       creds.roots,
		CurrentTime: now,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		problem := describeCertError(err, creds.leaf, now)
		return &FileError{Path: certPath, Problem: problem, Remedy: reissueRemedy, Err: err}
	}

	if cluster, _ := clusterOf(authorities[0]); cluster != creds.id.ClusterID {
		return badFile(certPath, reissueRemedy, "belongs to cluster %s, but the CA belongs to %s",
			creds.id.ClusterID, cluster)
	}

	chain := chains[0]
	creds.cert = tls.Certificate{
		Certificate: [][]byte{creds.leaf.Raw, chain[len(chain)-1].Raw},
		PrivateKey:  key,
		Leaf:        creds.leaf,
	}
	return nil
}

// describeCertError describes why the agent's own certificate failed verification.
func describeCertError(err error, leaf *x509.Certificate, now time.Time) string {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		if now.Before(leaf.NotBefore) {
			return "is not valid before " + leaf.NotBefore.UTC().Format(time.RFC3339)
		}
		return "expired at " + leaf.NotAfter.UTC().Format(time.RFC3339)
	}
	return "is not signed by the CA in " + CAFile + ": " + err.Error()
}

func (creds *credentials) readGossip(path string) error {
	text, err := ReadSecret(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if creds.gossip, err = ParseGossipKeys(text); err != nil {
		return badFile(path, "write one key per line", "%w", err)
	}
	return nil
}

func (creds *credentials) readCA(path string) error {
	key, err := ReadSecret(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if creds.ca, err = ParseCA(creds.authority, key); err != nil {
		return cannotBe("used", path, err)
	}
	return nil
}

// LoadCA reads the authority of a directory, with its key. It returns an error that wraps
// [fs.ErrNotExist] when there is none.
func LoadCA(dir string) (*CA, error) {
	cert, err := readFile(filepath.Join(dir, CAFile))
	if err != nil {
		return nil, err
	}

	key, err := ReadSecret(filepath.Join(dir, CAKeyFile))
	if err != nil {
		return nil, err
	}

	ca, err := ParseCA(cert, key)
	if err != nil {
		return nil, cannotBe("used", filepath.Join(dir, CAKeyFile), err)
	}
	return ca, nil
}
