package management

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func queueHandlers(queues ...info.Queue) []admin.Handler {
	return []admin.Handler{
		admin.HandleRows(admin.ListQueues, func(_ context.Context, q admin.QueueQuery, row func(info.Queue) error) error {
			for _, one := range queues {
				if one.VHost == q.VHost {
					if !q.Figures {
						one.Figures = info.Figures{}
					}
					if err := row(one); err != nil {
						return err
					}
				}
			}
			return nil
		}),
		admin.HandleList(admin.ListQueueNames, func(_ context.Context, vhosts []string) (names []admin.QueueName, _ error) {
			for _, one := range queues {
				if slices.Contains(vhosts, one.VHost) {
					names = append(names, admin.QueueName{VHost: one.VHost, Name: one.Name})
				}
			}
			return names, nil
		}),
		admin.HandleRows(admin.DescribeQueues, func(_ context.Context, names []admin.QueueName, row func(info.Queue) error) error {
			for _, name := range names {
				for _, one := range queues {
					if one.Name == name.Name && one.VHost == name.VHost {
						if err := row(one); err != nil {
							return err
						}
					}
				}
			}
			return nil
		}),
	}
}

func named(name string, messages uint64) info.Queue {
	return info.Queue{Name: name, VHost: "/", State: "running", Figures: info.Figures{Known: true, Messages: messages}}
}

func TestPagesAndColumns(t *testing.T) {
	a := newAPI(t, nil, queueHandlers(named("orders", 5), named("a/b", 9), named("Orders.old", 1))...)
	for query, want := range map[string]string{
		"columns=name":                                                    `[{"name":"orders"},{"name":"a/b"},{"name":"Orders.old"}]`,
		"columns=name,messages&sort=messages":                             `[{"messages":1,"name":"Orders.old"},{"messages":5,"name":"orders"},{"messages":9,"name":"a/b"}]`,
		"columns=name&sort=name&sort_reverse=true":                        `[{"name":"orders"},{"name":"a/b"},{"name":"Orders.old"}]`,
		"columns=messages&page=1&page_size=1":                             `{"filtered_count":3,"item_count":1,"items":[{"messages":5}],"page":1,"page_count":3,"page_size":1,"total_count":3}`,
		"columns=messages&page=1&name=ord&sort=messages":                  `{"filtered_count":2,"item_count":2,"items":[{"messages":1},{"messages":5}],"page":1,"page_count":1,"page_size":100,"total_count":3}`,
		"columns=messages":                                                `[{"messages":1},{"messages":9},{"messages":5}]`, // by name, however the masters answer
		"columns=name&sort=":                                              `[{"name":"orders"},{"name":"a/b"},{"name":"Orders.old"}]`,
		"columns=name&page=1&page_size=1&name=ORD":                        `{"filtered_count":2,"item_count":1,"items":[{"name":"orders"}],"page":1,"page_count":2,"page_size":1,"total_count":3}`,
		"columns=name&page=1&name=zzz":                                    `{"filtered_count":0,"item_count":0,"items":[],"page":1,"page_count":0,"page_size":100,"total_count":3}`,
		"page=1&use_regex=true&name=^o.*s$&columns=name&pagination=false": `{"filtered_count":1,"item_count":1,"items":[{"name":"orders"}],"page":1,"page_count":1,"page_size":100,"total_count":3}`,
	} {
		if w := ask(a, "GET", "/api/queues/%2F/?"+query, "management", ""); w.Code != 200 || w.Body.String() != want {
			t.Errorf("%s: %d\n got %s\nwant %s", query, w.Code, w.Body, want)
		}
	}
	for query, want := range map[string]string{
		"page=0": "invalid_pagination_parameters", "page=1&page_size=501": "invalid_pagination_parameters", "page=9": "page_out_of_range",
		"page=x": "bad_request", "page=1&use_regex=true&name=(": "bad_request", "sort=name&sort_reverse=maybe": "bad_request",
	} {
		if w := ask(a, "GET", "/api/queues?"+query, "management", ""); w.Code != 400 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
		}
	}
}

// What the console's list of queues asks for must not grow with the figures of queues that it does not show.
func TestPageAsksOnlyItsQueues(t *testing.T) {
	var all []info.Queue
	for i := range 300 {
		all = append(all, named(fmt.Sprintf("q%03d", i), uint64(i)))
	}
	real := admin.NewHandlers(nil, queueHandlers(all...))
	asked := 0
	a := newAPI(t, nil,
		admin.HandleList(admin.ListQueueNames, func(ctx context.Context, vhosts []string) ([]admin.QueueName, error) {
			return admin.ListQueueNames.All(ctx, real, vhosts)
		}),
		admin.HandleList(admin.DescribeQueues, func(ctx context.Context, names []admin.QueueName) ([]info.Queue, error) {
			asked += len(names)
			return admin.DescribeQueues.All(ctx, real, names)
		}),
		admin.HandleList(admin.ListExchanges, func(context.Context, admin.ObjectName) ([]info.Exchange, error) { return nil, nil }),
		admin.HandleList(admin.ListConnections, func(context.Context, admin.None) ([]info.Connection, error) { return nil, nil }))
	for path, want := range map[string]string{ // the node does not know ListQueues
		"queues?page=2&page_size=2&columns=messages":                             `"items":[{"messages":2},{"messages":3}]`,
		"queues?page=1&page_size=2&columns=messages&sort=name&sort_reverse=true": `"items":[{"messages":299},{"messages":298}]`,
		"queues?page=1&page_size=2&columns=messages&name=Q12":                    `"items":[{"messages":120},{"messages":121}]`,
		"overview?columns=object_totals.queues":                                  `{"object_totals":{"queues":300}}`,
	} {
		asked = 0
		if w := ask(a, "GET", "/api/"+path, "management", ""); !strings.Contains(w.Body.String(), want) || asked > 2 {
			t.Errorf("%s asks %d queues and answers %s, want %s", path, asked, w.Body, want)
		}
	}
}

// Segments that are escaped slashes or empty, and trailing slashes.
func TestPaths(t *testing.T) {
	a := newAPI(t, nil, append(queueHandlers(named("a/b", 1)),
		admin.HandleList(admin.ListExchanges, func(context.Context, admin.ObjectName) ([]info.Exchange, error) {
			return []info.Exchange{{VHost: "/", Type: "direct"}}, nil
		}),
		admin.HandleList(admin.ListBindings, func(context.Context, admin.BindingFilter) ([]info.Binding, error) { return nil, nil }),
		admin.HandleRows(admin.ListChannels, func(context.Context, admin.None, func(info.Channel) error) error { return nil }),
		admin.HandleRows(admin.ListConsumers, func(context.Context, admin.ObjectName, func(info.Consumer) error) error { return nil }))...)
	for path, want := range map[string]int{
		"/api/queues/%2F/a%2Fb": 200, "/api/queues/%2F/a%2fb": 200, "/api/queues/%2F/none": 404, "/api/queues/%2F/a/b": 404, "/api/queues/": 200,
		"/api/exchanges/%2F//bindings/source": 200, "/api/exchanges/%2F/amq.default": 200, "/api/exchanges/%2F/": 200, "/api/nope": 404, "/api": 301,
		"/api/": 301, "/": 404, "/elsewhere": 404, "/api/index.html": 200, "/api/queues/%zz": 404,
	} {
		if w := askRaw(a, path); w != want {
			t.Errorf("%s: %d, want %d", path, w, want)
		}
	}
}

// askRaw sends a path that may not be valid.
func askRaw(a *API, path string) (status int) {
	defer func() {
		if recover() != nil { // httptest refuses what a real server answers with 400
			status = http.StatusNotFound
		}
	}()
	return ask(a, "GET", path, "management", "").Code
}

func TestTransport(t *testing.T) {
	a := newAPI(t, func(c *Config) { c.Origins, c.Path = []string{"http://a.example"}, "/mq" })
	if w := ask(a, "GET", "/api/whoami", "management", ""); w.Code != 404 {
		t.Errorf("without the prefix: %d", w.Code)
	}
	w := ask(a, "GET", "/mq/api/whoami", "management", "", "Accept", "application/bert", "Origin", "http://a.example")
	if w.Code != 200 || w.Header().Get("Content-Type") != "application/json" || w.Header().Get("Access-Control-Allow-Origin") != "http://a.example" ||
		w.Header().Get("Content-Security-Policy") == "" || w.Body.String() != `{"is_internal_user":false,"login_session_timeout":480,"name":"management","tags":["management"]}` {
		t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
	}
	if w := ask(a, "GET", "/mq/api/whoami", "management", "", "Origin", "http://b.example"); w.Header().Get("Access-Control-Allow-Origin") != "" {
		t.Error("another origin is allowed")
	}
	if w := ask(a, "GET", "/mq/api/whoami", "management", "", "Accept", "text/html"); w.Code != 406 {
		t.Errorf("text/html: %d", w.Code)
	}
	if w := ask(a, "OPTIONS", "/mq/api/queues/%2F/q", "", "", "Origin", "http://a.example"); w.Code != 200 ||
		w.Header().Get("Allow") != "HEAD, GET, PUT, DELETE, OPTIONS" || w.Header().Get("Access-Control-Max-Age") != "1800" {
		t.Errorf("OPTIONS: %d %v", w.Code, w.Header())
	}
	if w := ask(a, "DELETE", "/mq/api/overview", "administrator", ""); w.Code != 405 || w.Header().Get("Allow") != "HEAD, GET, OPTIONS" {
		t.Errorf("DELETE: %d %v", w.Code, w.Header())
	}
	if w := ask(a, "HEAD", "/mq/api/whoami", "management", ""); w.Code != 200 || w.Body.Len() > 0 {
		t.Errorf("HEAD: %d %s", w.Code, w.Body)
	}
	if w := ask(a, "GET", "/mq/api/whoami", "", "", "Authorization", "Bearer abc"); w.Code != 401 || !strings.Contains(w.Body.String(), "Login failed") {
		t.Errorf("a token: %d %s", w.Code, w.Body)
	}
	w = ask(a, "PUT", "/mq/api/users/x", "administrator", strings.Repeat(" ", 20_000_001))
	if w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("a large request: %d", w.Code)
	}
}

func TestNameThatIsNotUTF8IsRefused(t *testing.T) {
	if text, err := (body{}).with(map[string]any{"name": "\xff"}); err == nil || !strings.Contains(err.Error(), "not UTF-8") {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestTokensOnly(t *testing.T) {
	a := newAPI(t, func(c *Config) { c.TokensOnly = true })
	if w := ask(a, "GET", "/api/whoami", "administrator", ""); w.Code != 401 || !strings.Contains(w.Body.String(), "access tokens only") {
		t.Errorf("a password: %d %s", w.Code, w.Body)
	}
	if w := ask(a, "GET", "/api/whoami", "", "", "Authorization", "Bearer abc"); !strings.Contains(w.Body.String(), "Login failed") {
		t.Errorf("a token was not checked: %d %s", w.Code, w.Body)
	}
}

func TestToolIsServed(t *testing.T) {
	a := newAPI(t, func(c *Config) { c.Path = "/mq" })
	if w := ask(a, "GET", "/mq/cli", "", ""); w.Code != 301 || w.Header().Get("Location") != "/mq/cli/index.html" {
		t.Errorf("%d %v", w.Code, w.Header())
	}
	w := ask(a, "GET", "/mq/cli/rabbitmqadmin", "", "")
	if w.Code != 200 || !strings.HasPrefix(w.Body.String(), "#!/usr/bin/env python3\n") || !strings.Contains(w.Body.String(), "VERSION = '3.13.7'") {
		t.Errorf("%d %.200s", w.Code, w.Body)
	}
}

func TestLongAnswersAreCompressed(t *testing.T) {
	var queues []info.Queue
	for i := range 100 {
		queues = append(queues, named(fmt.Sprint("q", i), 0))
	}
	a := newAPI(t, nil, queueHandlers(queues...)...)
	w := ask(a, "GET", "/api/queues?columns=name", "management", "", "Accept-Encoding", "gzip, deflate")
	z, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	var got []map[string]string
	if err := json.NewDecoder(z).Decode(&got); err != nil || len(got) != 100 || got[99]["name"] != "q99" {
		t.Errorf("%d rows, %v", len(got), err)
	}
}

func TestPropertiesKey(t *testing.T) {
	args := info.Arguments{{Name: "k", Value: info.Value{Kind: info.KindLong, Int: 1}}}
	for want, b := range map[string]info.Binding{
		"~": {}, "a.%2A": {RoutingKey: "a.*"}, "order.%23": {RoutingKey: "order.#"}, "a%7Eb%2F%20": {RoutingKey: "a~b/ "},
		"~" + strings.TrimPrefix(propertiesKey(info.Binding{Arguments: args}), "~"): {Arguments: args},
	} {
		if got := propertiesKey(b); got != want {
			t.Errorf("%+v: %s, want %s", b, got, want)
		}
	}
}

// What RabbitMQ's own tools send as strings.
func TestBodyValues(t *testing.T) {
	b, err := readBody([]byte(`{"yes":"true","no":false,"n":"12","m":3,"null":null,"text":5}`))
	if err != nil {
		t.Fatal(err)
	}
	yes, err1 := b.flag("yes")
	no, err2 := b.flag("no")
	n, err3 := b.number("n")
	m, err4 := b.number("m")
	none, err5 := b.text("null")
	if !reflect.DeepEqual([]any{yes, no, n, m, none, err1, err2, err3, err4, err5}, []any{true, false, int64(12), int64(3), "", nil, nil, nil, nil, nil}) {
		t.Errorf("%v %v %v %v %q; %v %v %v %v %v", yes, no, n, m, none, err1, err2, err3, err4, err5)
	}
	for _, read := range []func() error{
		func() error { _, err := b.text("text"); return err }, func() error { _, err := b.flag("n"); return err },
		func() error { _, err := b.number("yes"); return err }, func() error { return b.requireKeys("yes", "absent") },
	} {
		if faultOf(read()).status != 400 {
			t.Error("a value of the wrong type was taken")
		}
	}
}

func FuzzRequests(f *testing.F) {
	for _, path := range []string{"/api/queues/%2F/q/get", "/api/exchanges/%2F//publish", "/api/definitions", "/api/queues?sort=a.b&page=1&columns=x.y"} {
		f.Add("POST", path, `{"count":1,"arguments":{"a":[1,{"b":null}]}}`)
	}
	a := newAPI(f, nil, queueHandlers(named("q", 1))...)
	f.Fuzz(func(t *testing.T, verb, path, body string) {
		r, err := http.NewRequest(verb, "http://localhost"+path, strings.NewReader(body))
		if err != nil || r.URL.Host != "localhost" {
			return
		}
		r.SetBasicAuth("administrator", "administrator")
		w := &countingWriter{header: http.Header{}}
		a.ServeHTTP(w, r)
		if w.status < 200 || w.status > 599 {
			t.Errorf("%s %s: status %d", verb, path, w.status)
		}
	})
}

type countingWriter struct {
	header http.Header
	status int
}

func (w *countingWriter) Header() http.Header { return w.header }

func (w *countingWriter) WriteHeader(status int) { w.status = status }

func (w *countingWriter) Write(b []byte) (int, error) { return len(b), nil }
