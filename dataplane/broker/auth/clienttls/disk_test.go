package clienttls

import (
	"bytes"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

// A pipe without a writer stands for a file system that hangs.
func TestFilesThatHangHoldUpNoHandshake(t *testing.T) {
	t.Parallel()
	dir, now := t.TempDir(), time.Now()
	first, second := issue(t, &x509.Certificate{}), issue(t, &x509.Certificate{})
	var o config.ClientTLS
	o.CertFile, o.KeyFile = write(t, dir, "cert.pem", first.certPEM()), write(t, dir, "key.pem", first.keyPEM(t))
	f, err := Open(o, slog.New(slog.DiscardHandler))
	must.Succeed(t, err)
	uses := func(want *identity) bool {
		now = now.Add(time.Minute)
		return bytes.Equal(f.newest(now).Certificates[0].Certificate[0], want.Raw)
	}
	must.Succeed(t, os.Remove(o.CertFile))
	must.Succeed(t, syscall.Mkfifo(o.CertFile, 0o600))
	if !uses(first) {
		t.Error("the certificate does not stay in use")
	}
	if _, err := LoadKeyPair(o.CertFile, o.KeyFile, ""); !errors.Is(err, watchdog.ErrNoAnswer) {
		t.Errorf("a shovel's look at the files gives %v", err)
	}
	if lists := StoredLists([]string{dir}); len(lists) != 1 || !errors.Is(lists[0].Err, watchdog.ErrNoAnswer) {
		t.Errorf("the survey of the directory gives %+v", lists)
	}
	must.Succeed(t, os.Rename(o.CertFile, filepath.Join(dir, "pipe")))
	write(t, dir, "cert.pem", second.certPEM())
	write(t, dir, "key.pem", second.keyPEM(t))
	write(t, dir, "pipe", nil)
	for end := time.Now().Add(time.Minute); !uses(second); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the renewed certificate is not used when the files answer again")
		}
	}
}
