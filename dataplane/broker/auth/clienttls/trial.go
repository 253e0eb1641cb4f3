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

// trialLimit ends a handshake in memory in which both sides wait for each other.
const trialLimit = 2 * time.Second

const (
	notForServers = "its certificate is not for servers (extended key usage)"
	noHandshake   = "no handshake succeeds with its certificate, its versions of TLS and its ciphers"
)

// IsUnsuitable says whether a text has a Refusal for a certificate that is valid, and does not suit its listener.
func IsUnsuitable(text string) bool {
	return strings.Contains(text, notForServers) || strings.Contains(text, noHandshake)
}

// trialRefusal says in a clause about the node why no client can use the listener's own certificate; "" if some can.
func (f *Files) trialRefusal() string {
	current := f.newest(time.Now())
	if f.proven.Load() == current {
		return ""
	}
	if own := parsed(current.Certificates[0].Certificate[:1]); len(own) > 0 && !isForServers(own[0]) {
		return notForServers
	}
	switch err := shakeHands(current); {
	case err == nil:
		f.proven.Store(current)
	case !errors.Is(err, os.ErrDeadlineExceeded): // a stall of the machine says nothing of the files; the next call tries again
		why, _, _ := strings.Cut(err.Error(), ";") // the rest lists what the client has offered
		return noHandshake + " (" + why + ")"
	}
	return ""
}

func isForServers(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// shakeHands has a client that offers every version and cipher meet the listener in memory. The node has no client's
// key, so no certificate is asked for.
func shakeHands(listener *tls.Config) error {
	server := listener.Clone()
	server.ClientAuth, server.VerifyConnection = tls.NoClientCert, nil
	client := &tls.Config{MinVersion: tls.VersionTLS10, InsecureSkipVerify: true} // only clients know whom they trust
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
