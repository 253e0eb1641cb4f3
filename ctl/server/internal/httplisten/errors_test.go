package httplisten

import (
	"crypto/x509"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestOnlyACertificateToIssueAgainIsWorthAWarning(t *testing.T) {
	var logged strings.Builder
	lines := serverErrors{slog.New(slog.NewTextHandler(&logged, nil))}
	fmt.Fprintln(lines, "http: TLS handshake error from 192.0.2.1:4000: EOF")
	fmt.Fprintln(lines, "http: TLS handshake error from 192.0.2.1:4001:", x509.CertificateInvalidError{Reason: x509.IncompatibleUsage})
	if got := logged.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "extendedKeyUsage=clientAuth") {
		t.Errorf("the log has %q, want one line with the remedy", got)
	}
}
