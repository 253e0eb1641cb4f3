package clienttls

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

func signer(t *testing.T, name string, by ...*identity) *identity {
	return issue(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, by...)
}

// list is a revocation list. All certificates of these tests have the serial number 1.
func (i *identity) list(t *testing.T, life time.Duration, revoked ...int64) []byte {
	l := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-2 * time.Hour), NextUpdate: time.Now().Add(life)}
	for _, serial := range revoked {
		l.RevokedCertificateEntries = append(l.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: l.ThisUpdate})
	}
	der, err := x509.CreateRevocationList(rand.Reader, l, i.Certificate, i.private)
	must.Succeed(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}

// admits returns the error of a listener for a client.
func admits(t *testing.T, f *Files, client []tls.Certificate) error {
	ln, err := tls.Listen("tcp", "127.0.0.1:0", f.ServerConfig())
	must.Succeed(t, err)
	defer ln.Close()
	result := make(chan error, 1)
	go func() {
		nc, err := ln.Accept()
		if err == nil {
			err = nc.(*tls.Conn).Handshake()
			nc.Close()
		}
		result <- err
	}()
	if nc, err := tls.Dial("tcp", ln.Addr().String(), &tls.Config{InsecureSkipVerify: true, Certificates: client}); err == nil {
		defer nc.Close()
	}
	return <-result
}

func verifyingListener(t *testing.T, root *identity, change func(*config.ClientTLS)) *Files {
	dir, o := t.TempDir(), config.Default().ClientTLS
	o.TLS = config.TLS{CACertFile: write(t, dir, "ca", root.certPEM()), CertFile: write(t, dir, "cert", root.certPEM()), KeyFile: write(t, dir, "key", root.keyPEM(t))}
	o.VerifyPeer, o.FailIfNoPeerCert = true, true
	change(&o)
	f, err := Open(o, slog.New(slog.DiscardHandler))
	must.Succeed(t, err)
	return f
}

func TestRevocationLists(t *testing.T) {
	root := signer(t, "root")
	middle, impostor := signer(t, "middle", root), signer(t, "middle")
	client := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "client"}}, middle).with(middle)
	const revoked, missing = "is revoked", "no current revocation list"
	for name, c := range map[string]struct {
		lists [][]byte
		want  [3]string // with true, peer and best_effort
	}{
		"current lists":        {[][]byte{root.list(t, time.Hour, 2), middle.list(t, time.Hour, 2)}, [3]string{}},
		"client revoked":       {[][]byte{root.list(t, time.Hour), middle.list(t, time.Hour, 1)}, [3]string{revoked, revoked, revoked}},
		"authority revoked":    {[][]byte{root.list(t, time.Hour, 1), middle.list(t, time.Hour)}, [3]string{revoked, "", revoked}},
		"no list":              {nil, [3]string{missing, missing, ""}},
		"expired list":         {[][]byte{root.list(t, time.Hour), middle.list(t, -time.Hour)}, [3]string{missing, missing, ""}},
		"forged list":          {[][]byte{root.list(t, time.Hour), impostor.list(t, time.Hour)}, [3]string{missing, missing, ""}},
		"named by another key": {[][]byte{root.list(t, time.Hour), impostor.list(t, time.Hour, 1)}, [3]string{revoked, revoked, revoked}},
	} {
		dir := t.TempDir()
		for i, l := range c.lists {
			write(t, dir, string(rune('a'+i)), l)
		}
		for i, mode := range []string{config.RevocationChain, config.RevocationPeer, config.RevocationBestEffort} {
			f := verifyingListener(t, root, func(o *config.ClientTLS) { o.Revocation, o.RevocationLists.Directories = mode, []string{dir} })
			if err := admits(t, f, client); (err == nil) != (c.want[i] == "") || err != nil && !strings.Contains(err.Error(), c.want[i]) {
				t.Errorf("%s with crl_check = %s: got %v, want %q", name, mode, err, c.want[i])
			}
		}
	}
}

// A list is downloaded from where a certificate says, and counts for the certificates of services too.
func TestDownloadedRevocationList(t *testing.T) {
	root := signer(t, "root")
	block, _ := pem.Decode(root.list(t, time.Hour, 1))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(block.Bytes) }))
	defer server.Close()
	peer := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "peer"}, CRLDistributionPoints: []string{server.URL}}, root)
	fetch := func(o *config.ClientTLS) {
		o.Revocation, o.RevocationLists.FetchTimeout = config.RevocationBestEffort, time.Minute
	}
	f := verifyingListener(t, root, fetch)
	for range 2 { // the second time from the cache
		if err := admits(t, f, peer.with()); !errors.Is(err, errRevoked) {
			t.Errorf("a client: got %v, want it revoked", err)
		}
		var o config.ServiceTLS
		fetch(&o.ClientTLS)
		service, err := OpenService("g", o, slog.New(slog.DiscardHandler))
		must.Succeed(t, err)
		state := tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{peer.Certificate, root.Certificate}}}
		if err := service.Config().VerifyConnection(state); !errors.Is(err, errRevoked) {
			t.Errorf("a service: got %v, want it revoked", err)
		}
	}
}

func TestTrustStore(t *testing.T) {
	root, foreign := signer(t, "root"), signer(t, "foreign")
	named := func(by ...*identity) *identity {
		return issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "client"}}, by...)
	}
	selfSigned, ofForeign := signer(t, "client"), named(foreign)
	dir := t.TempDir()
	file := write(t, dir, "self.pem", selfSigned.certPEM())
	write(t, dir, "foreign.pem", ofForeign.certPEM())
	write(t, dir, "README", []byte("not a certificate"))
	f := verifyingListener(t, root, func(o *config.ClientTLS) { o.TrustStore = dir })
	for name, c := range map[string]struct {
		client []tls.Certificate
		want   bool
	}{
		"no certificate":                     {nil, false},
		"listed, signs itself":               {selfSigned.with(), true},
		"listed, of an unknown authority":    {ofForeign.with(foreign), true},
		"of the configured authority":        {named(root).with(), true},
		"same issuer and number as a listed": {named().with(), false},
		"with a listed one as its chain":     {named().with(selfSigned), false},
		"signed by a listed client":          {named(selfSigned).with(selfSigned), false},
	} {
		if err := admits(t, f, c.client); (err == nil) != c.want {
			t.Errorf("%s: got %v, want admitted = %v", name, err, c.want)
		}
	}
	must.Succeed(t, os.Remove(file))
	f.trusted.lastChecked = time.Time{}
	if admits(t, f, selfSigned.with()) == nil {
		t.Error("a certificate that was removed is admitted")
	}
}

func TestNamesAsInRabbitMQ(t *testing.T) {
	cn := func(name string) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: name}
	}
	principal, err := asn1.MarshalWithParams(struct {
		Type  asn1.ObjectIdentifier
		Value string `asn1:"explicit,tag:0,utf8"`
	}{asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 20, 2, 3}, "zoe@corp"}, "tag:0")
	must.Succeed(t, err)
	names, err := asn1.Marshal([]asn1.RawValue{{FullBytes: principal}})
	must.Succeed(t, err)
	cert := issue(t, &x509.Certificate{
		Subject:         pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{cn("admin"), cn("Zoë~")}},
		ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: names}},
	})
	for login, want := range map[config.CertLogin]string{
		{From: config.LoginCommonName}:                                    "admin,Zoë~",
		{From: config.LoginDistinguishedName}:                             `CN=Zo\C3\AB\7E,CN=admin`,
		{From: config.LoginAlternativeName, SANType: config.SANOtherName}: "zoe@corp",
	} {
		if got, err := User(cert.Certificate, login); got != want {
			t.Errorf("%+v: got %q, %v; want %q", login, got, err, want)
		}
	}
}
