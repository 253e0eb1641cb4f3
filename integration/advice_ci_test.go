//go:build ci

package integration

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The node has a fresh certificate for a week, and the system's bundle with its own authority. Then one expires.
func TestCertificateIsJudgedByItsLife(t *testing.T) {
	t.Parallel()
	ours := newAuthority(t, "ours")
	files, key := ours.issue("node"), ours.newKey()
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	install := func(life time.Duration) {
		c := &x509.Certificate{SerialNumber: big.NewInt(3), Subject: pkix.Name{CommonName: "mq"}, NotBefore: time.Now().Add(-time.Minute)}
		c.NotAfter = time.Now().Add(life)
		if err := os.Rename(ours.write("next.pem", "CERTIFICATE", ours.sign(c, key)), files.Cert); err != nil {
			t.Fatal(err)
		}
	}
	const week = 7 * 24 * time.Hour
	install(week)
	files.Key = ours.write("mq.key", "PRIVATE KEY", secret)
	replaceFile(t, files.CA, contentOf(t, "/etc/ssl/certs/ca-certificates.crt")+contentOf(t, files.CA), 0o600)
	c := cluster.StartConfigured(t, 1, certificateLoginKeys(harness.FreeAddress(t), files))
	if kinds, status := diagnose(t, c, 1); status != 0 || slices.Contains(kinds, "certificate") || slices.Contains(kinds, "next_start") {
		t.Errorf("the doctor exits with %d and finds %v", status, kinds)
	}
	if said, err := c.Shell("env -u RABBITMQ_NODENAME " + cluster.Binary(t) + " doctor").CombinedOutput(); err != nil ||
		!strings.Contains(string(said), c.Name(1)+" finds nothing wrong") {
		t.Errorf("the doctor without a node's name: %v: %s", err, said)
	}

	incident := func(text string) {
		t.Helper()
		cluster.Eventually(t, harness.Hang, "the history says: "+text, func() bool {
			_, all := harness.HTTPAPI(t, c, 1, "GET", "incidents", "")
			return strings.Contains(all, text)
		})
	}
	install(2 * time.Second)
	c.StopNode(1) // the node would read the file only within a minute
	c.StartNode(1)
	incident("The certificate CN=mq of " + c.Name(1) + " has expired.")
	harness.HasAll(t, c.Log(1), "certificate has expired")
	install(week)
	incident("has expired. It ended after")
}
