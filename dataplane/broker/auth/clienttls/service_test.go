package clienttls

import (
	"bytes"
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren/dataplane/broker/config"
)

func TestServiceFollowsItsAuthorities(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	var o config.ServiceTLS
	o.CACertFile = filepath.Join(t.TempDir(), "ca.pem")
	trust := func(der []byte) {
		if err := os.WriteFile(o.CACertFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	right := server.Certificate().Raw
	other := bytes.ReplaceAll(right, []byte("Acme"), []byte("Else"))
	trust(other)
	s, err := OpenService("g", o, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: s.Transport(&http.Transport{})}
	for i, step := range []struct {
		file    []byte
		trusted bool
	}{{other, false}, {right, true}, {[]byte("half written"), true}, {other, false}} {
		trust(step.file)
		s.lastChecked, s.seen = time.Time{}, [3]stamp{} // the test is quicker than the clock of the files
		if _, err := client.Head(server.URL); (err == nil) != step.trusted {
			t.Errorf("step %d: %v", i, err)
		}
	}
}
