package clienttls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

// listServer answers every download with its content, without a network.
type listServer struct {
	content []byte // nil: it cannot be reached
	asked   int
}

func (s *listServer) RoundTrip(*http.Request) (*http.Response, error) {
	s.asked++
	if s.content == nil {
		return nil, errors.New("unreachable")
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(s.content))}, nil
}

func downloadingFrom(s *listServer) *revocation {
	return &revocation{
		mode: config.RevocationBestEffort, log: slog.New(slog.DiscardHandler), fetched: map[string]fetchedLists{}, client: &http.Client{Transport: s},
	}
}

func chainOf(t *testing.T, root *identity) [][]*x509.Certificate {
	peer := issue(t, &x509.Certificate{CRLDistributionPoints: []string{"http://lists.test/root"}}, root)
	return [][]*x509.Certificate{{peer.Certificate, root.Certificate}}
}

func TestDownloadedListIsRenewedAfterFiveMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := signer(t, "root")
		server := &listServer{content: root.list(t, time.Hour)}
		r, chain := downloadingFrom(server), chainOf(t, root)
		must.Succeed(t, r.check(chain))
		server.content = root.list(t, time.Hour, 1)
		time.Sleep(5*time.Minute - time.Second)
		must.Succeed(t, r.check(chain))
		time.Sleep(time.Second)
		if err := r.check(chain); !errors.Is(err, errRevoked) || server.asked != 2 {
			t.Errorf("got %v after %d downloads, want it revoked after 2", err, server.asked)
		}
	})
}

// With best_effort, a list that is forgotten lets revoked certificates in.
func TestLastListOutlastsABadDownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := signer(t, "root")
		harmless, tooLarge := root.list(t, time.Hour), make([]byte, 32<<20+1)
		copy(tooLarge, harmless)
		for name, answer := range map[string][]byte{
			"no answer": nil, "an empty answer": {}, "a certificate": root.certPEM(), "more than 32 MiB": tooLarge,
		} {
			server := &listServer{content: root.list(t, time.Hour, 1)}
			r, chain := downloadingFrom(server), chainOf(t, root)
			revoked := func(downloads int) {
				t.Helper()
				if err := r.check(chain); !errors.Is(err, errRevoked) || server.asked != downloads {
					t.Errorf("%s: got %v after %d downloads, want it revoked after %d", name, err, server.asked, downloads)
				}
			}
			revoked(1)
			server.content = answer
			time.Sleep(5 * time.Minute)
			revoked(2)
			server.content = harmless
			time.Sleep(9 * time.Second)
			revoked(2)
			time.Sleep(time.Second)
			must.Succeed(t, r.check(chain))
		}
	})
}

func TestListsOf256AddressesAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &listServer{content: signer(t, "root").list(t, time.Hour)}
		r := downloadingFrom(server)
		known := func(from, to int) (n int) {
			for i := from; i < to; i++ {
				n += len(r.cached(fmt.Sprint("http://lists.test/", i)))
				time.Sleep(time.Millisecond)
			}
			return n
		}
		known(0, 257)
		server.content = nil
		time.Sleep(5 * time.Minute)
		if got := known(1, 257); got != 256 || len(r.fetched) != 256 {
			t.Errorf("%d lists of %d addresses are left while the server is down, want those of the last 256", got, len(r.fetched))
		}
	})
}

func TestNothingIsDownloadedByDefault(t *testing.T) {
	o := config.Default().ClientTLS
	o.Revocation = config.RevocationPeer
	if r, err := newRevocation(o, slog.New(slog.DiscardHandler)); err != nil || r.client != nil {
		t.Errorf("lists are downloaded without warren.crl.fetch_timeout (%v)", err)
	}
}

// A resumed session would skip the check of the client's certificate.
func TestSessionsAreNotResumed(t *testing.T) {
	root := signer(t, "root")
	served := verifyingListener(t, root, func(*config.ClientTLS) {}).ServerConfig()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		asking := &tls.Config{
			InsecureSkipVerify: true, ServerName: "node", MaxVersion: version, ClientSessionCache: tls.NewLRUClientSessionCache(1),
			Certificates: issue(t, &x509.Certificate{}, root).with(),
		}
		for range 2 {
			here, there := net.Pipe()
			client, done := tls.Client(there, asking), make(chan error, 1)
			go func() {
				_, err := tls.Server(here, served).Write([]byte{0})
				done <- errors.Join(err, here.Close())
			}()
			_, err := client.Read(make([]byte, 1)) // a ticket would come before the data
			must.Succeed(t, errors.Join(err, <-done, there.Close()))
			if client.ConnectionState().DidResume {
				t.Errorf("a session of %s was resumed", tls.VersionName(version))
			}
		}
	}
}
