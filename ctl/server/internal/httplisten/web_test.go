package httplisten

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/server/launch"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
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

// busyMachine has no free port.
type busyMachine struct {
	machine.Real
	tries atomic.Int32
}

func (m *busyMachine) Listen(context.Context, net.ListenConfig, string, string) (net.Listener, error) {
	m.tries.Add(1)
	return nil, syscall.EADDRINUSE
}

func TestPortInUseIsReportedAndTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m busyMachine
		w := New(launch.Config{Machine: &m, Log: slog.New(slog.DiscardHandler)})
		defer w.Close()
		err := w.Serve("management", config.HTTP{TCP: config.Listener{Port: 1}}, nil, "API", [2]string{"http", "https"})
		time.Sleep(webRetry + time.Second)
		if err != nil || m.tries.Load() != 2 || len(w.ClosedPorts()) != 1 || len(w.Listeners()) != 0 {
			t.Errorf("%v; after %d tries, closed: %v, open: %v", err, m.tries.Load(), w.ClosedPorts(), w.Listeners())
		}
	})
}
