package rabbitmqadmin

import (
	"crypto/x509"
	"net/http"
	"strings"
	"testing"
)

// refusing fails as the handshake with a server does whose certificate has no alternative names.
type refusing struct{}

func (refusing) RoundTrip(r *http.Request) (*http.Response, error) {
	return nil, x509.HostnameError{Certificate: &x509.Certificate{}, Host: r.URL.Hostname()}
}

func TestRefusedCertificateComesWithItsRemedy(t *testing.T) {
	a := &api{base: "https://broker.test", client: &http.Client{Transport: refusing{}}}
	if _, err := a.call(http.MethodGet, "overview", ""); err == nil || !strings.Contains(err.Error(), "subjectAltName=DNS:broker.test") {
		t.Errorf("the error is %v, want one with the remedy", err)
	}
}
