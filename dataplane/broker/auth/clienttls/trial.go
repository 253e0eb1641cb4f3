package clienttls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// trialLimit is the timeout of the in-memory handshake that tests a listener's certificate. It ends a handshake in which both sides wait
// for each other.
const trialLimit = 2 * time.Second

const (
	notForServers = "its certificate is not for servers (extended key usage)"
	noHandshake   = "no handshake succeeds with its certificate, its versions of TLS and its ciphers"
)

// IsUnsuitable reports whether text contains a Refusal for a certificate that is valid but does not suit its listener.
func IsUnsuitable(text string) bool {
	return strings.Contains(text, notForServers) || strings.Contains(text, noHandshake)
}

// trialRefusal tests the listener's own certificate. It returns why no client can use it, as a clause about the node, or "" if some can.
func (f *Files) trialRefusal() string {
	current := f.newest(time.Now())
	if f.testedConfig.Load() == current {
		return ""
	}
	if own := parsed(current.Certificates[0].Certificate[:1]); len(own) > 0 && !isForServers(own[0]) {
		return notForServers
	}
	switch err := shakeHands(current); {
	case err == nil:
		f.testedConfig.Store(current)
	case !errors.Is(err, os.ErrDeadlineExceeded): // a timeout may be a stall of the machine; the next call tries again
		why, _, _ := strings.Cut(err.Error(), ";") // the rest lists what the client has offered
		return noHandshake + " (" + why + ")"
	}
	return ""
}

func isForServers(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// shakeHands performs an in-memory handshake between the listener's configuration and a client that offers every version and cipher. No
// client certificate is requested, because the node has no client's key.
func shakeHands(listener *tls.Config) error {
	server := listener.Clone()
	server.ClientAuth, server.VerifyConnection = tls.NoClientCert, nil
	client := &tls.Config{MinVersion: tls.VersionTLS10, InsecureSkipVerify: true} // the node cannot know which authorities its clients trust
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		client.CipherSuites = append(client.CipherSuites, suite.ID)
	}
	near, far := net.Pipe()
	if err := near.SetDeadline(time.Now().Add(trialLimit)); err != nil {
		return err
	}
	var ofClient error
	var calling sync.WaitGroup
	calling.Go(func() {
		defer far.Close()
		ofClient = tls.Client(far, client).Handshake()
	})
	err := tls.Server(near, server).Handshake()
	near.Close()
	calling.Wait()
	if err != nil {
		return err
	}
	return ofClient
}
