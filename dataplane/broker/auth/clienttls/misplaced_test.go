package clienttls

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

func TestListInCACertFileIsReported(t *testing.T) {
	root := signer(t, "root")
	list := root.list(t, time.Hour, 1)
	for name, appended := range map[string][]byte{
		"nothing": nil, "PEM": list, "DER": derBlocks(list, "X509 CRL")[0], "a part": list[:100],
	} {
		var log bytes.Buffer
		f := verifyingListener(t, root, func(*config.ClientTLS) {})
		f.log = slog.New(slog.NewTextHandler(&log, nil))
		write(t, filepath.Dir(f.options.CACertFile), "ca", slices.Concat(root.certPEM(), appended))
		f.newest(time.Now().Add(recheckInterval))
		_, err := OpenService("auth_ldap.ssl_options", config.ServiceTLS{ClientTLS: f.options}, f.log)
		must.Succeed(t, err)
		want := 2 // of the listener, and of the service
		if appended == nil {
			want = 0
		}
		if strings.Count(log.String(), "list in cacertfile has no effect") != want {
			t.Errorf("%s appended: want %d warnings in\n%s", name, want, &log)
		}
	}
}
