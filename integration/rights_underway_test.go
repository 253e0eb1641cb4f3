package integration

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// hesitantConn calls meanwhile between its login and connection.open.
type hesitantConn struct {
	net.Conn
	meanwhile func()
}

func (c hesitantConn) Write(b []byte) (int, error) {
	const classAndMethod = "\x00\x0a\x00\x28"
	if len(b) > 7 && bytes.HasPrefix(b[7:], []byte(classAndMethod)) {
		c.meanwhile()
	}
	return c.Conn.Write(b)
}

// hesitantBody calls meanwhile when the server, which has checked the login, asks for the body.
type hesitantBody struct{ meanwhile func() }

func (b hesitantBody) Read([]byte) (int, error) {
	b.meanwhile()
	return 0, io.EOF
}

// A login that no list shows yet ends like a connection.
func TestRightsEndForLoginsUnderWay(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	admit := func() {
		harness.HTTPAPI(t, c, 1, "PUT", "users/ada", `{"password":"secret","tags":"administrator"}`)
		harness.HTTPAPI(t, c, 1, "PUT", "permissions/%2F/ada", `{"configure":".*","write":".*","read":".*"}`)
	}
	for name, tc := range map[string]struct {
		meanwhile       func()
		opens, requests bool
	}{
		"nothing":     {func() {}, true, true},
		"closed":      {func() { c.Ctl(1, "close_all_user_connections", "ada", "leaked") }, false, false},
		"made anew":   {func() { c.Ctl(1, "delete_user", "ada"); admit() }, false, false},
		"tag is gone": {func() { c.Ctl(1, "set_user_tags", "ada", "management") }, true, false},
	} {
		admit()
		conn, err := amqp.DialConfig("amqp://ada:secret@"+c.Address(1), amqp.Config{Dial: func(network, address string) (net.Conn, error) {
			socket, err := net.Dial(network, address)
			return hesitantConn{socket, tc.meanwhile}, err
		}})
		if (err == nil) != tc.opens {
			t.Errorf("%s: the handshake ends with %v", name, err)
		}
		if err == nil {
			conn.Close()
		}

		admit()
		body := io.MultiReader(hesitantBody{tc.meanwhile}, strings.NewReader(`{"password":"secret","tags":""}`))
		request, err := http.NewRequestWithContext(t.Context(), "PUT", c.HTTPAddress(1)+"/api/users/other", body)
		if err != nil {
			t.Fatal(err)
		}
		request.SetBasicAuth("ada", "secret")
		request.Header.Set("Expect", "100-continue")
		request.TransferEncoding = []string{"chunked"}
		client := http.Client{Transport: &http.Transport{ExpectContinueTimeout: harness.Hang, DisableKeepAlives: true}}
		answer, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if (answer.StatusCode != http.StatusUnauthorized) != tc.requests {
			t.Errorf("%s: the request gets %d", name, answer.StatusCode)
		}
	}
}

// A service's approval that arrives after its user was deleted allows nothing, and a peek that has waited for it shows nothing.
func TestApprovalUnderWayEndsWithItsUser(t *testing.T) {
	t.Parallel()
	asked, deleted := make(chan struct{}, 16), make(chan struct{})
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/resource" && r.FormValue("username") == "ada" {
			asked <- struct{}{}
			<-deleted
		}
		_, _ = io.WriteString(w, "allow administrator")
	}))
	defer service.Close()
	release := sync.OnceFunc(func() { close(deleted) })
	defer release()
	configuration := "auth_backends.1.authn = internal\nauth_backends.1.authz = http\n"
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		configuration += "auth_http." + path + "_path = " + service.URL + "/" + path + "\n"
	}
	c := cluster.StartConfigured(t, 1, configuration)
	harness.HTTPAPI(t, c, 1, "PUT", "users/ada", `{"password":"secret","tags":"administrator"}`)
	harness.DeclareQueue(t, c, 1, "q")
	var requests sync.WaitGroup
	for _, r := range [][3]string{
		{"POST", "exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"q","payload":"m","payload_encoding":"string"}`},
		{"POST", "queues/%2F/q/peek", "{}"},
	} {
		request, err := http.NewRequestWithContext(t.Context(), r[0], c.HTTPAddress(1)+"/api/"+r[1], strings.NewReader(r[2]))
		if err != nil {
			t.Fatal(err)
		}
		request.SetBasicAuth("ada", "secret")
		requests.Go(func() {
			answer, err := http.DefaultClient.Do(request)
			if err != nil || answer.Body.Close() != nil || answer.StatusCode < http.StatusBadRequest {
				t.Errorf("%s: %v, %v", r[1], answer, err)
			}
		})
		<-asked
	}
	requests.Go(func() { c.Tool("rabbitmqctl", 1, "delete_user", "ada") }) // it may wait for the user's connections
	cluster.Eventually(t, harness.Hang, "the user is deleted", func() bool {
		status, _ := harness.HTTPAPI(t, c, 1, "GET", "users/ada", "")
		return status == http.StatusNotFound
	})
	release()
	requests.Wait()
	if _, got := harness.HTTPAPI(t, c, 1, "POST", "queues/%2F/q/peek", "{}"); got != "[]" {
		t.Errorf("the queue has %s", got)
	}
}
