package integration

import (
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// What time alone breaks is found by the doctor while the node runs, and by check-config before it starts.
func TestExpiredPapers(t *testing.T) {
	t.Parallel()
	ours, lists := newAuthority(t, "ours"), t.TempDir()
	files := ours.issue("node")
	ours.cert.NotAfter = time.Now().Add(-time.Minute)
	ours.revoke(7)
	if err := os.Rename(filepath.Join(ours.dir, "list.pem"), filepath.Join(lists, "list.pem")); err != nil {
		t.Fatal(err)
	}
	c := cluster.StartConfigured(t, 1,
		certificateLoginKeys(harness.FreeAddress(t), files)+"ssl_options.crl_check = true\nwarren.crl.directories.1 = "+lists)
	if r := c.Tool("warren", 1, "doctor"); !strings.Contains(r.Stdout, "CRITICAL: A revocation list of "+c.Name(1)+" has expired") {
		t.Errorf("the doctor says %+v", r)
	}

	key := ours.newKey()
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	expired := ours.sign(&x509.Certificate{SerialNumber: big.NewInt(3), NotBefore: ours.cert.NotBefore, NotAfter: ours.cert.NotAfter}, key)
	files.Cert, files.Key = ours.write("old.pem", "CERTIFICATE", expired), ours.write("old.key", "PRIVATE KEY", secret)
	h := cluster.PrepareHosts(t, 1)
	h.SetConfig(1, certificateLoginKeys(harness.FreeAddress(t), files))
	check := h.Command(1, "warren check-config --data "+h.DataDir(1))
	if said, _ := check.CombinedOutput(); check.ProcessState.ExitCode() != 78 || !strings.Contains(string(said), "is valid only from") {
		t.Errorf("check-config exits with %d: %s", check.ProcessState.ExitCode(), said)
	}
}

// A node whose own certificate is valid still cannot serve if the authority behind it has expired, or is another one.
func TestCheckConfigVerifiesAuthorities(t *testing.T) {
	t.Parallel()
	old := newAuthority(t, "old")
	expired := old.issue("node")
	old.cert.NotAfter = time.Now().Add(-time.Minute)
	old.write("ca.pem", "CERTIFICATE", old.sign(old.cert, old.key))
	good := newAuthority(t, "ours").issue("node")
	betweenNodes := func(authority, cert, key string) string {
		return "warren.internode.tls.cacertfile = " + authority + "\nwarren.internode.tls.certfile = " + cert +
			"\nwarren.internode.tls.keyfile = " + key + "\n"
	}
	h := cluster.PrepareHosts(t, 1)
	for _, tc := range []struct {
		config, want string
		status       int
	}{
		{betweenNodes(good.CA, good.Cert, good.Key), "is valid", 0},
		{betweenNodes(expired.CA, expired.Cert, expired.Key), "the tools would refuse", 78},
		{betweenNodes(good.CA, good.Cert, good.Key) + "\nwarren.internode.address = other.example.com:25672\n", "it must name the host", 78},
		{betweenNodes(good.CA, expired.Cert, expired.Key), "the tools would refuse", 78},
	} {
		h.SetConfig(1, tc.config)
		check := h.Command(1, "warren check-config --data "+h.DataDir(1))
		said, _ := check.CombinedOutput()
		if check.ProcessState.ExitCode() != tc.status || !strings.Contains(string(said), tc.want) {
			t.Errorf("with %s, check-config exits with %d: %s", tc.config, check.ProcessState.ExitCode(), said)
		}
	}
}
