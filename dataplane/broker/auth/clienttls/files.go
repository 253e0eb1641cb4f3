package clienttls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
)

// Files holds the certificates of the TLS listeners, and reloads them when their files change. Its methods may be called from any
// goroutine.
type Files struct {
	reloadingConfig
	keys         keyGroups
	trusted      *directory[*x509.Certificate] // nil: there is no trust store
	revoked      *revocation
	knownIssuers sync.Map // the intermediate authorities that clients of the trust store have sent, by issuer name
	// testedConfig is the last configuration with which a handshake in memory has succeeded.
	testedConfig atomic.Pointer[tls.Config]
	inPool       []*x509.Certificate // the authorities of the current configuration; guarded by mu
}

// keyGroups are the prefixes of the configuration keys that errors name: pair for the certificate and its private key, and rest for all
// other settings.
type keyGroups struct{ pair, rest string }

// nodeKeyPrefix is the prefix of the configuration keys for listeners that have no TLS settings of their own.
const nodeKeyPrefix = "ssl_options"

// Open reads the files that ssl_options name. The error says which of them cannot be used, and why.
func Open(o config.ClientTLS, log *slog.Logger) (*Files, error) {
	return open(keyGroups{nodeKeyPrefix, nodeKeyPrefix}, o, log)
}

// OpenGroup is Open for a listener with its own group of settings, such as management.ssl. node holds the ssl_options, from which the
// listener may have inherited its certificate.
func OpenGroup(group string, o, node config.ClientTLS, log *slog.Logger) (*Files, error) {
	if o.CertFile == node.CertFile && o.KeyFile == node.KeyFile {
		return open(keyGroups{nodeKeyPrefix, group}, o, log)
	}
	return open(keyGroups{group, group}, o, log)
}

func open(keys keyGroups, o config.ClientTLS, log *slog.Logger) (*Files, error) {
	f := &Files{reloadingConfig: reloadingConfig{options: o, log: log}, keys: keys}
	var err error
	if o.TrustStore != "" {
		if f.trusted, err = openDirectory(o.TrustStore, parseCertificates, dropLast, log); err != nil {
			return nil, fmt.Errorf("trust_store.directory: %w", err)
		}
	}
	if f.revoked, err = newRevocation(o, log); err != nil {
		return nil, err
	}
	if err := f.start(f.load); err != nil {
		return nil, err
	}
	return f, nil
}

// ServerConfig returns the TLS configuration for a listener. Each handshake uses the newest files.
func (f *Files) ServerConfig() *tls.Config {
	return &tls.Config{
		SessionTicketsDisabled: true, // a session must not outlive the certificates that it was begun with
		GetConfigForClient:     func(*tls.ClientHelloInfo) (*tls.Config, error) { return f.newest(time.Now()), nil },
	}
}

// Check repeats the checks of a finished handshake with the current certificates and revocation lists.
func (f *Files) Check(s *tls.ConnectionState) error { return f.newest(time.Now()).VerifyConnection(*s) }

// LoadedCertificates holds the certificates that a listener currently uses, as DER. They differ from the files' contents while the files are unusable.
type LoadedCertificates struct{ Chain, Authorities [][]byte }

// InUse returns the certificates in use. The result is empty if f is nil, which stands for a listener without TLS.
func (f *Files) InUse() (u LoadedCertificates) {
	if f == nil {
		return u
	}
	f.newest(time.Now())
	f.mu.Lock()
	defer f.mu.Unlock()
	u.Chain = f.current.Certificates[0].Certificate
	for _, c := range f.inPool {
		u.Authorities = append(u.Authorities, c.Raw)
	}
	return u
}

// load reads the certificate, the key and the authorities, and builds a listener's configuration from them.
func (f *Files) load(from timedReader) (*tls.Config, error) {
	o := f.options
	own, err := from.keyPair(f.keys.pair, o)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{
		MinVersion: o.MinVersion, MaxVersion: o.MaxVersion, CipherSuites: o.Ciphers, Certificates: []tls.Certificate{own},
		SessionTicketsDisabled: true,
	}
	if !o.VerifyPeer {
		return c, nil
	}
	pool, text, err := from.authorities(f.keys.rest, o.CACertFile)
	switch {
	case err != nil:
		return nil, err
	case f.trusted != nil: // naming authorities would keep clients from offering a self-signed certificate
		c.ClientAuth = tls.RequireAnyClientCert
	case pool == nil:
		return nil, errors.New(f.keys.rest + ".cacertfile is not set")
	case o.FailIfNoPeerCert:
		c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, pool
	default:
		c.ClientAuth, c.ClientCAs = tls.VerifyClientCertIfGiven, pool
	}
	reportMisplacedLists(o.CACertFile, text, f.log)
	inPool := authorityCertificates(text)
	f.inPool = inPool
	c.VerifyConnection = func(s tls.ConnectionState) error { return f.verify(s, pool, inPool) }
	return c, nil
}

// verify checks a client's chain, its depth, and the revocation lists. inPool are the certificates of pool. A client is "listed" if its own
// certificate is in the trust store, and the limit of depth does not apply to such a client.
func (f *Files) verify(s tls.ConnectionState, pool *x509.CertPool, inPool []*x509.Certificate) (err error) {
	chains, presented, configured, listed := s.VerifiedChains, s.PeerCertificates, inPool, false
	if f.trusted != nil {
		stored := f.trusted.current()
		// A listed client chooses which issuers it sends. The issuers that clients have sent before are added, so that a revoked one is
		// still found.
		if len(presented) > 0 && slices.ContainsFunc(stored, presented[0].Equal) {
			presented = f.withKnownIssuers(presented)
		}
		if chains, listed, err = verifyWithTrustStore(presented, stored, pool); err != nil {
			return err
		}
		configured = slices.Concat(inPool, stored)
	}
	if listed && f.revoked != nil {
		f.rememberIssuers(chains[0])
	}
	if err := checkDepth(f.keys.rest, chains, f.options.Depth); err != nil && !listed {
		return err
	}
	if err := f.revoked.check(chains, inPool...); err != nil {
		return err
	}
	return f.revoked.checkAncestors(chains, presented, configured)
}

// authorityCertificates parses the certificates that authorities puts into its pool, because an x509.CertPool cannot list them.
func authorityCertificates(text []byte) (all []*x509.Certificate) {
	for _, der := range derBlocks(text, "CERTIFICATE") {
		if cert, err := x509.ParseCertificate(der); err == nil {
			all = append(all, cert)
		}
	}
	return all
}

// reportMisplacedLists warns of revocation lists in cacertfile, where `openssl verify` would read them.
func reportMisplacedLists(file string, text []byte, log *slog.Logger) {
	if lists, _ := parseLists(text); len(lists) > 0 || bytes.Contains(text, []byte("CRL"+pemDashes)) {
		log.Warn("a revocation list in cacertfile has no effect; put it into one of warren.crl.directories, and set crl_check",
			"file", file)
	}
}

// authorities returns a pool with the text of its file. It is nil if no file is named.
func (d timedReader) authorities(group, file string) (*x509.CertPool, []byte, error) {
	if file == "" {
		return nil, nil, nil
	}
	text, err := d.readFile(file)
	if err != nil {
		return nil, nil, fmt.Errorf("%s.cacertfile: %w", group, err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(textfile.CleanPEM(text)) {
		return nil, nil, fmt.Errorf("%s.cacertfile: %s holds no certificate in PEM form", group, file)
	}
	return pool, text, nil
}

// keyPair reads a certificate and its key, which may be encrypted. group is the prefix of the configuration keys that errors name.
func (d timedReader) keyPair(group string, o config.ClientTLS) (own tls.Certificate, err error) {
	chain, err := d.readPEM(o.CertFile)
	if err != nil {
		return own, fmt.Errorf("%s.certfile: %w", group, err)
	}
	text, err := d.readPEM(o.KeyFile)
	if err != nil {
		return own, fmt.Errorf("%s.keyfile: %w", group, err)
	}
	key, err := decryptKey(text, []byte(o.Password))
	if err != nil {
		return own, fmt.Errorf("%s.keyfile: %s: %w", group, o.KeyFile, err)
	}
	if own, err = tls.X509KeyPair(chain, key); err != nil {
		return own, fmt.Errorf("%s.certfile %s with %[1]s.keyfile %[3]s: %w", group, o.CertFile, o.KeyFile, err)
	}
	return own, nil
}

// checkDepth checks that one of the chains has at most depth intermediate certificates.
func checkDepth(group string, chains [][]*x509.Certificate, depth int) error {
	for _, chain := range chains {
		if len(chain)-2 <= depth { // without the client's certificate and the root
			return nil
		}
	}
	if len(chains) == 0 { // no certificate was asked for, or none given
		return nil
	}
	return fmt.Errorf("the chain of the certificate is longer than %s.depth allows", group)
}
