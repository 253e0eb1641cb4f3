package integration

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// keptSocket is a socket that its AMQP client cannot close.
type keptSocket struct {
	net.Conn
	ended chan error
}

func (keptSocket) Close() error { return nil }

func (s keptSocket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if err != nil {
		s.ended <- err
	}
	return n, err
}

// closesCleanly: after close-ok the socket is the client's to close, and the connection is in no list.
func closesCleanly(t *testing.T, c *cluster.Cluster) {
	nc, err := net.Dial("tcp", c.Address(1))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	socket := keptSocket{nc, make(chan error, 1)}
	conn, err := amqp.DialConfig(c.URI(1), amqp.Config{Dial: func(string, string) (net.Conn, error) { return socket, nil }})
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	if _, list := harness.HTTPAPI(t, c, 1, "GET", "connections", ""); list != "[]" {
		t.Errorf("a closed connection is listed: %s", list)
	}
	if err := next(t, socket.ended, "the end of the socket"); !errors.Is(err, io.EOF) || time.Since(began) < time.Second {
		t.Errorf("the socket ended after %v with %v", time.Since(began), err)
	}
}

// TestLongRequestsEndWithTheirRights takes rights away through another node than the one that answers.
func TestLongRequestsEndWithTheirRights(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 2)
	c.Ctl(1, "trace_on")
	const trace, live = "trace/%2F", "live?get=whoami"
	for i, step := range []struct{ path, command string }{
		{trace, "delete_user USER"},
		{trace, "clear_permissions USER"},
		{trace, `set_permissions USER .* .* ^amq\.gen`},
		{trace, "close_all_user_connections USER bye"},
		{live, "delete_user USER"},
		{live, "set_user_tags USER none"},
		{live, "close_all_user_connections USER bye"},
	} {
		user := fmt.Sprint("user", i)
		harness.HTTPAPI(t, c, 1, "PUT", "users/"+user, `{"password":"secret","tags":"management"}`)
		harness.HTTPAPI(t, c, 1, "PUT", "permissions/%2F/"+user, `{"configure":".*","write":".*","read":".*"}`)
		address := strings.Replace(c.HTTPAddress(2), "://", "://"+user+":secret@", 1)
		answer, err := (&http.Client{Timeout: time.Minute}).Get(address + "/api/" + step.path)
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Fatal(step, answer, err)
		}
		if _, list := harness.HTTPAPI(t, c, 1, "GET", "connections/username/"+user, ""); !strings.Contains(list, `"protocol":"HTTP"`) {
			t.Errorf("%s is not listed: %s", step.path, list)
		}
		c.Ctl(1, strings.Fields(strings.Replace(step.command, "USER", user, 1))...)
		harness.HTTPAPI(t, c, 2, "POST", "exchanges/%2F/amq.fanout/publish",
			`{"routing_key":"","properties":{},"payload":"confidential","payload_encoding":"string"}`)
		sent, err := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		if err != nil || strings.Contains(string(sent), "confidential") {
			t.Errorf("%s after %s: %v, %s", step.path, step.command, err, sent)
		}
	}
}
