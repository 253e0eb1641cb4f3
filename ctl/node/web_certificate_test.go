package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestCertificateIsCheckedAtEachRequest(t *testing.T) {
	var verdict error
	secure := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{VerifyConnection: func(tls.ConnectionState) error { return verdict }}, nil
	}}
	handler := withCertificateCheck(secure, http.NotFoundHandler())
	request := httptest.NewRequest(http.MethodGet, "/", nil)
	request.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
	for _, want := range []int{http.StatusNotFound, http.StatusForbidden} {
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, request)
		if answer.Code != want {
			t.Errorf("with the verdict %v: status %d, want %d", verdict, answer.Code, want)
		}
		verdict = errors.New("it is revoked")
	}
}
