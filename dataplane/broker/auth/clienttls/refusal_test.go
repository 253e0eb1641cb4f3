package clienttls

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
)

func TestRefusalForetellsTheHandshake(t *testing.T) {
	root, impostor := signer(t, "root"), signer(t, "root")
	client := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "client"}}, root).with()
	current := root.list(t, time.Hour)
	for name, lists := range map[string][][]byte{
		"current": {current}, "none": nil, "empty": {nil}, "expired": {root.list(t, -time.Hour)},
		"forged": {impostor.list(t, time.Hour)}, "one is cut off": {current, current[:len(current)-60]},
	} {
		dir := t.TempDir()
		for i, list := range lists {
			write(t, dir, fmt.Sprint(i), list)
		}
		for _, mode := range []string{config.RevocationChain, config.RevocationPeer, config.RevocationBestEffort} {
			f := verifyingListener(t, root, func(o *config.ClientTLS) {
				o.Revocation, o.RevocationLists.Directories = mode, []string{dir}
			})
			err, foretold := admits(t, f, client), f.Refusal(time.Now())
			unlisted, _ := f.AuthoritiesWithoutCRL(time.Now())
			if (err == nil) != (foretold == "") || (err == nil) != (len(unlisted) == 0) {
				t.Errorf("%s, %s: the handshake gives %v, but %q and %v were foretold", name, mode, err, foretold, unlisted)
			}
		}
	}
}

func TestTrustStoreWithoutAUsableFileRefusesAll(t *testing.T) {
	dir := t.TempDir()
	file := write(t, dir, "client", []byte("junk"))
	f := verifyingListener(t, signer(t, "root"), func(o *config.ClientTLS) { o.CACertFile, o.TrustStore = "", dir })
	if why, left := f.Refusal(time.Now()), f.UnusableTrustFiles(); !strings.Contains(why, "trust store") || len(left) != 1 || left[0] != file {
		t.Errorf("the refusal is %q, and %v are left out", why, left)
	}
}

func TestErrorsNameTheKeysThatAreSet(t *testing.T) {
	own := config.ClientTLS{TLS: config.TLS{CertFile: t.TempDir() + "/missing"}}
	for want, node := range map[string]config.ClientTLS{"web_mqtt.ssl.certfile": {}, "ssl_options.certfile": own} {
		if _, err := OpenGroup("web_mqtt.ssl", own, node, slog.New(slog.DiscardHandler)); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestOwnCertificateMustSuitCiphersAndServers(t *testing.T) {
	for _, tc := range []struct {
		cipher uint16
		usage  x509.ExtKeyUsage
		want   string
	}{
		{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, x509.ExtKeyUsageServerAuth, ""},
		{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, x509.ExtKeyUsageServerAuth, "no handshake succeeds"},
		{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, x509.ExtKeyUsageClientAuth, "not for servers"},
	} {
		own := issue(t, &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{tc.usage}})
		f := verifyingListener(t, own, func(o *config.ClientTLS) { o.MaxVersion, o.Ciphers = tls.VersionTLS12, []uint16{tc.cipher} })
		if got := f.Refusal(time.Now()); (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}
