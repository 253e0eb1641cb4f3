package bridge

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

func uri(t *testing.T, text string) parameter.URI {
	t.Helper()
	u, err := parameter.ParseURI(text)
	must.Succeed(t, err)
	return u
}

// listening is a broker on the loopback interface, in real time.
func listening(t *testing.T, secure *tls.Config) (b *bt.Broker, address string) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	if secure != nil {
		ln = tls.NewListener(ln, secure)
	}
	ended := make(chan error)
	t.Cleanup(func() { <-ended })
	b = bt.New(t, "there")
	go func() { ended <- b.Serve(ln) }()
	return b, ln.Addr().String()
}

// The other broker learns who connects. The address's virtual host comes before the caller's.
func TestDial(t *testing.T) {
	b, address := listening(t, nil)
	d := Dialer{Product: "Warren", Properties: map[string]any{"purpose": "moving"}}
	c, err := d.Dial(t.Context(), uri(t, "amqp://guest:"+bt.Password+"@"+address+"/%2f"), "other", "Shovel s")
	must.Succeed(t, err)
	defer c.Close()
	brokertest.Until(t, "the connection is listed", func() bool { return len(b.Connections()) > 0 })
	for _, want := range []string{"product:Warren", "purpose:moving", "connection_name:Shovel s"} {
		bt.Says(t, b.Connections()[0].ClientProperties, want)
	}
}

func TestFailedDialsAreExplained(t *testing.T) {
	_, address := listening(t, nil)
	for text, want := range map[string]string{
		"amqp://guest:not" + bt.Password + "@" + address:        "the user or the password in the URI is refused",
		"amqp://guest:" + bt.Password + "@" + address + "/none": "the user has no access to it",
		"amqp://guest:" + bt.Password + "@127.0.0.1:1":          "connect to amqp://127.0.0.1:1: dial tcp",
		"amqp://guest:" + bt.Password + "@":                     "connection refused",
	} {
		_, err := Dialer{Local: bt.Local()}.Dial(t.Context(), uri(t, text), "/", "")
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, bt.Password) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestPasswordIsHiddenInEveryForm(t *testing.T) {
	u := uri(t, "amqp://u:top%2fsecret@h")
	if err := explainDialError(errors.New(u.Unredacted()+" top/secret top%2Fsecret"), u); strings.Contains(err.Error(), "secret") {
		t.Error(err)
	}
}

// A broker that never answers does not hold up a job that is to end.
func TestSilentBrokerIsCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		d := Dialer{Local: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := d.Dial(ctx, uri(t, "amqp://"), "/", ""); err == nil || time.Since(began) > 2*time.Second+finishTimeout {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}

// certificate is one for 127.0.0.1 that vouches for itself, also in files.
func certificate(t *testing.T) (cert tls.Certificate, certFile, keyFile string) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	cert = s.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	must.Succeed(t, err)
	write := func(kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), "file.pem")
		must.Succeed(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	return cert, write("CERTIFICATE", cert.Certificate[0]), write("PRIVATE KEY", key)
}

func encrypted(t *testing.T, keyFile, password string) string {
	text, err := os.ReadFile(keyFile)
	must.Succeed(t, err)
	block, _ := pem.Decode(text)
	//lint:ignore SA1019 operators still have such files
	block, err = x509.EncryptPEMBlock(rand.Reader, block.Type, block.Bytes, []byte(password), x509.PEMCipherAES256)
	must.Succeed(t, err)
	must.Succeed(t, os.WriteFile(keyFile+".locked", pem.EncodeToMemory(block), 0o600))
	return keyFile + ".locked"
}

func TestConnectionOptions(t *testing.T) {
	b, address := listening(t, nil)
	text := "amqp://guest:" + bt.Password + "@" + address + "?heartbeat=3&frame_max=8192&channel_max=7&auth_mechanism=amqplain"
	c, err := Dialer{}.Dial(t.Context(), uri(t, text), "/", "")
	must.Succeed(t, err)
	defer c.Close()
	brokertest.Until(t, "the connection is listed", func() bool { return len(b.Connections()) > 0 })
	got := b.Connections()[0]
	bt.Says(t, fmt.Sprint(got.HeartbeatSeconds, got.FrameMax, got.ChannelMax, " ", got.Mechanism), "3 8192 7 AMQPLAIN")
}

// Dial and Connect check the broker's certificate and show their own, by the same options.
func TestTLS(t *testing.T) {
	cert, certFile, keyFile := certificate(t)
	// Up to TLS 1.2, a client learns in the handshake that its certificate is missed.
	_, address := listening(t, &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12})
	locked := encrypted(t, keyFile, "se same")
	trust, own := "cacertfile="+certFile, "&certfile="+certFile+"&keyfile="+keyFile
	for options, want := range map[string]string{
		trust + own:                "<nil>",
		"verify=verify_none" + own: "<nil>",
		trust + own + "&server_name_indication=disable":                                "<nil>",
		own + "&server_name_indication=disable":                                        "failed to verify certificate",
		trust + "&certfile=" + certFile + "&keyfile=" + locked + "&password=se%20same": "<nil>",
		trust + "&certfile=" + certFile + "&keyfile=" + locked:                         "needs the URI's option password",
		trust + own + "&server_name_indication=other":                                  "not other",
		trust:                   "tls:",
		own:                     "failed to verify certificate",
		trust + "x":             "read cacertfile",
		trust + own + "x":       "read certfile and keyfile",
		"cacertfile=" + keyFile: "holds no certificate",
	} {
		text := "amqps://guest:" + bt.Password + "@" + address + "?" + options
		nc, err := Network(nil).Connect(t.Context(), text)
		bt.Says(t, err, want)
		if err == nil {
			_ = nc.Close()
		}
		c, dialed := Dialer{}.Dial(t.Context(), uri(t, text), "/", "")
		if dialed == nil {
			c.Close()
		}
		if (dialed == nil) != (err == nil) {
			t.Errorf("%s: Dial: %v; Connect: %v", options, dialed, err)
		}
	}
}

func TestConnect(t *testing.T) {
	_, address := listening(t, nil)
	nc, err := Network(nil).Connect(t.Context(), "amqp://"+address)
	must.Succeed(t, err)
	must.Succeed(t, nc.Close())
	_, err = Network(nil).Connect(t.Context(), "amqp://u:secret@h:port")
	bt.Says(t, err, "amqp://h:port is not a valid")
}

func TestShortPasswordLeavesNoGapsInWords(t *testing.T) {
	if got := maskSecret("login u:k is not known", "k"); got != "login u:… is not known" {
		t.Error(got)
	}
}
