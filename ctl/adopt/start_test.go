package adopt

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// listing is an old cluster whose HTTP API has these answers, and otherwise empty lists.
func listing(t *testing.T, answers map[string]string) rabbitSide {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		if r.URL.Query().Has("enable_queue_totals") {
			path += "?totals"
		}
		text, ok := answers[path]
		if !ok && (path == "/api/overview" || path == "/api/vhosts/v") {
			text = "{}"
		} else if !ok {
			text = "[]"
		}
		if reason, refused := strings.CutPrefix(text, "401 "); refused {
			w.WriteHeader(http.StatusUnauthorized)
			text = reason
		}
		_, _ = io.WriteString(w, text)
	}))
	t.Cleanup(web.Close)
	return rabbitSide{
		vhost: "v", record: parameter.Adoption{URIs: []string{"amqp://127.0.0.1:1"}, Management: []string{web.URL}}, last: new(lastWorking),
		clearsLinks: true, optionsCache: new(optionsCache),
		outgoing: func(context.Context) map[string]string {
			return map[string]string{"w:1": "client", "w:2": door.ViaMover}
		},
	}
}

func TestWhatOnlyWarrenHasIsNoted(t *testing.T) {
	settings, err := listing(t, map[string]string{"/api/definitions": `{
		"permissions":[{"vhost":"v","user":"stays"},{"vhost":"other","user":"left"}], "policies":[{"vhost":"v","name":"ha"}],
		"parameters":[{"vhost":"v","component":"operator_policy","name":"cap"}]}`}).settings(t.Context())
	policies := []*state.Policy{{Name: "ha"}, {Name: "cap"}}
	got := surplus(record{vhost: "v"}, settings, []*state.Permission{{User: "stays"}, {User: "left"}}, policies, policies)
	if err != nil || len(got) != 3 {
		t.Fatalf("%q, %v", got, err)
	}
	for i, want := range []string{"user 'left'", "has policy 'cap'", "operator policy 'ha'"} {
		bt.Says(t, got[i], want)
	}
}

// Without statistics RabbitMQ lists no connections of a virtual host, and no figures. Neither means that there are none.
func TestCensusWithoutStatistics(t *testing.T) {
	got, err := takeSnapshot(t.Context(), listing(t, map[string]string{
		"/api/overview": `{"disable_stats":true}`,
		"/api/connections": `[{"name":"app:1 -> old:5672","vhost":"v","user":"u"},{"name":"app:2 -> old:5672","vhost":"other"},
			{"name":"w:1 -> old:5672","vhost":"v"},{"name":"w:2 -> old:5672","vhost":"v"},{"name":"<rabbit@old.1.2.0>","vhost":"v"}]`,
		"/api/parameters":      `[{"vhost":"v","component":"shovel","name":"s","value":{}}]`,
		"/api/queues/v?totals": `[{"name":"counted","messages":3},{"name":"silent"}]`,
	}))
	must.Succeed(t, err)
	bt.Says(t, fmt.Sprint(got.Named, got.Passed, got.Messages, names(got.queues, queue.mayHold)), "[u (app:1 -> old:5672)] 1 3 [counted silent]")
}

func TestShovelOfAVirtualHostThatMovesFirstIsNoClient(t *testing.T) {
	from := listing(t, map[string]string{
		"/api/vhosts/v/connections": `[{"name":"<rabbit@old.1.2.0>","user":"none","client_properties":{"connection_name":"Shovel s"}}]`,
		"/api/parameters": `[{"vhost":"a","component":"shovel","name":"s",
			"value":{"src-uri":"amqp:///a","src-queue":"in","dest-uri":"amqp:///v","dest-queue":"out"}}]`,
	})
	for movedFirst, clients := range map[string]int{"a": 0, "b": 1} {
		from.movedFirst = []string{movedFirst}
		if got, err := takeSnapshot(t.Context(), from); err != nil || got.Clients != clients {
			t.Errorf("if %s moves first, %d clients are left, want %d; %v", movedFirst, got.Clients, clients, err)
		}
	}
}

func TestRefusedLoginsAreToldApart(t *testing.T) {
	for reason, want := range map[string]string{
		"Not_Authorized": "password is wrong", "Login failed": "password is wrong", "Not administrator user": "the tag administrator",
	} {
		_, err := listing(t, map[string]string{"/api/definitions": `401 {"reason":"` + reason + `"}`}).settings(t.Context())
		bt.Says(t, err, want)
	}
}

// Each risk is found where it applies and nowhere else, and refuses the move until it is named.
func TestRisks(t *testing.T) {
	const totals, exchanges, bindings = "/api/queues/v?totals", "/api/exchanges/v", "/api/bindings/v"
	for risk, answers := range map[string]map[string]string{
		"": {
			totals: `[{"name":"reply","exclusive":true,"messages":0},{"name":"roomy","messages":5000,"arguments":{"x-max-length":99999}},
				{"name":"short","messages":9,"arguments":{"x-max-length":9}},
				{"name":"long","messages":5000,"type":"quorum","arguments":{"x-max-length":5000,"x-overflow":"reject-publish","x-delivery-limit":20}}]`,
			"/api/parameters": `[{"vhost":"v","component":"shovel","name":"s","value":{"src-queue":"short"}}]`,
		},
		"temporary-queues": {totals: `[{"name":"q","auto_delete":true,"messages":1}]`},
		"streams":          {totals: `[{"name":"q","type":"stream"}]`},
		"limits":           {totals: `[{"name":"q","messages":5000,"policy":"p"}]`, "/api/policies/v": `[{"name":"p","definition":{"message-ttl":9}}]`},
		"delivery-limit":   {totals: `[{"name":"q","type":"quorum","messages":3,"arguments":{"x-delivery-limit":2}}]`},
		"auto-ack":         {totals: `[{"name":"q"}]`, "/api/consumers/v": `[{"queue":{"name":"q"},"ack_required":false}]`},
		"delayed":          {exchanges: `[{"name":"q","type":"x-delayed-message"}]`},
		"links":            {"/api/parameters": `[{"vhost":"v","component":"shovel","name":"q","value":{"src-exchange":"x"}}]`},
		"stream-shovels": {
			"/api/parameters": `[{"vhost":"v","component":"shovel","name":"q",
				"value":{"src-uri":"amqp:///w","src-queue":"log","dest-uri":"amqp://"}}]`,
			"/api/queues/w": `[{"name":"log","type":"stream"}]`,
		},
		"hash-order": {
			totals: `[{"name":"s","messages":1}]`, "/api/queues/v": `[{"name":"s"}]`,
			exchanges: `[{"name":"q","type":"x-consistent-hash"},{"name":"f","type":"fanout"}]`,
			bindings:  `[{"source":"q","destination":"f","destination_type":"exchange"},{"source":"f","destination":"s","destination_type":"queue"}]`,
		},
	} {
		o := listing(t, answers)
		has, err := takeSnapshot(t.Context(), o)
		must.Succeed(t, err)
		e, err := takeInventory(t.Context(), o, has)
		must.Succeed(t, err)
		e.back = true
		if risk != "" {
			bt.Says(t, e.accepted([]string{"exchange-types"}), ": q (--accept "+risk+")")
		}
		must.Succeed(t, e.accepted([]string{risk}))
	}
}

// A server-named durable queue that a client has declared in Warren cannot be declared in RabbitMQ.
func TestWayBackRefusesQueuesWithReservedNames(t *testing.T) {
	other := listing(t, map[string]string{"/api/queues/v?totals": `[{"name":"amq.gen-both"}]`, "/api/queues/v": `[{"name":"amq.gen-both"}]`})
	e := inventory{back: true}
	e.queues = []queue{
		{Name: "amq.gen-both", Messages: 1}, {Name: "amq.gen-empty"}, {Name: "amq.gen-exclusive", Exclusive: true, Messages: 1},
		{Name: "amq.gen-new", Messages: 1}, {Name: "plain", Messages: 1},
	}
	var err error
	e.destinationQueues, err = predictDestination(t.Context(), nil, other, e.queues, record{Adoption: parameter.Adoption{Here: true}})
	must.Succeed(t, err)
	if got := fmt.Sprint(e.checkReservedNames()); !strings.HasSuffix(got, "another name: amq.gen-new") {
		t.Errorf("the way back: %s", got)
	}
	e.back = false
	must.Succeed(t, e.checkReservedNames())
}

func TestAnAdministratorWhomOnlyWarrenHasIsNoted(t *testing.T) {
	settings, err := listing(t, map[string]string{"/api/definitions": `{"users":[{"name":"stays","tags":["administrator"]}]}`}).settings(t.Context())
	tags := []string{"administrator"}
	users := []*state.User{{Name: "stays", Tags: tags}, {Name: "left", Tags: tags}}
	got := warrenOnlyUsers(settings, users, nil)
	if err != nil || len(got) != 1 || len(warrenOnlyUsers(settings, users, got)) > 0 {
		t.Fatalf("%q, %v", got, err)
	}
	bt.Says(t, got[0], "user 'left', with the tags administrator")
}

func TestClientIsLabelledWithItsName(t *testing.T) {
	named := info.Arguments{{Name: "connection_name", Value: info.Value{Kind: info.KindLongStr, Text: "billing\n1"}}}
	if got, want := (client{Name: "app:1 -> old:5672", Properties: named}).label(), `"billing\n1" at app:1 -> old:5672`; got != want {
		t.Errorf("the label is %s, want %s", got, want)
	}
}
