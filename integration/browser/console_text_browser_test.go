//go:build browser

package browser

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// markup is a name that would plant an element, or run a script, if a page took it for HTML or for an attribute's end.
const markup = `"'><img id=planted src=x onerror=window.ran=1>`

// plantedValues are values of every shape that a client can put into a table. The first is what the console makes its elements from.
func plantedValues() []any {
	element := amqp.Table{"tag": "h1", "props": amqp.Table{"id": "planted"}, "children": []any{
		amqp.Table{"tag": "script", "props": amqp.Table{}, "children": []any{amqp.Table{"text": "window.ran = 1"}}},
	}}
	return []any{
		element, []any{element, []any{element}, nil}, markup, "javascript:window.ran=1", []byte(markup), nil, true, 1.5, int64(1<<63 - 1),
		amqp.Table{"toString": 1, "valueOf": 1, "__proto__": element, "length": 1},
	}
}

// plantedTable has each planted value under a key of its own.
func plantedTable() amqp.Table {
	table := amqp.Table{}
	for i, v := range plantedValues() {
		table[fmt.Sprint(markup, i)] = v
	}
	return table
}

// mustAPI sends a request whose body is the JSON of a value, or a string as it is.
func mustAPI(t *testing.T, c *cluster.Cluster, verb, path string, body any) {
	t.Helper()
	text, ok := body.(string)
	if !ok {
		encoded, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		text = string(encoded)
	}
	if status, answer := harness.HTTPAPI(t, c, 1, verb, path, text); status >= 300 {
		t.Fatalf("%s %s: %d %s", verb, path, status, answer)
	}
}

// plantDefinitions makes one of everything, each called markup, in a virtual host of that name.
func plantDefinitions(t *testing.T, c *cluster.Cluster) {
	type object = map[string]any
	m := url.PathEscape(markup)
	both, local := m+"/"+m, "amqp:///"+m
	for _, put := range []struct {
		path string
		body object
	}{
		{"cluster-name", object{"name": markup}},
		{"vhosts/" + m, object{"description": markup, "tags": []string{markup}}},
		{"users/" + m, object{"password": "secret", "tags": []string{markup}}},
		{"permissions/" + m + "/guest", object{"configure": ".*", "write": ".*", "read": ".*"}},
		{"permissions/" + both, object{"configure": markup, "write": markup + "|.*", "read": markup}},
		{"topic-permissions/" + both, object{"exchange": markup, "write": markup, "read": markup}},
		{"exchanges/" + both, object{"type": "fanout", "arguments": plantedTable()}},
		{"queues/" + both, object{"durable": true, "arguments": plantedTable()}},
		{"parameters/federation-upstream/" + both, object{"value": object{"uri": local, "queue": markup + "2", "exchange": markup + "2"}}},
		{"parameters/federation-upstream-set/" + both, object{"value": []object{{"upstream": markup}}}},
		{"parameters/shovel/" + both, object{"value": object{
			"src-uri": local, "src-exchange": markup + "3", "dest-uri": local, "dest-queue": markup, "src-consumer-args": object{markup: markup},
		}}},
		{"policies/" + both, object{"pattern": markup + "$", "definition": object{"dead-letter-exchange": markup, "federation-upstream": markup}}},
		{"operator-policies/" + both, object{"pattern": markup, "apply-to": "queues", "definition": object{"max-length": 1000}}},
	} {
		mustAPI(t, c, "PUT", put.path, put.body)
	}
	mustAPI(t, c, "POST", "bindings/"+m+"/e/"+m+"/q/"+m, object{"routing_key": markup, "arguments": plantedTable()})
}

// plantClients connects with each planted value in the properties that the console treats specially, and publishes it in such headers.
func plantClients(t *testing.T, c *cluster.Cluster) (messages int) {
	for i, v := range plantedValues() {
		properties := plantedTable()
		properties["connection_name"], properties["product"], properties["version"] = v, v, v
		conn, err := amqp.DialConfig(c.URI(1), amqp.Config{
			Vhost: markup, Properties: properties, SASL: []amqp.Authentication{&amqp.PlainAuth{Username: markup, Password: "secret"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		for _, death := range []any{v, []any{v}, []any{amqp.Table{"queue": v, "reason": v, "count": v}}, []any{amqp.Table{"queue": v, "reason": "r", "count": 1}}} {
			headers := plantedTable()
			headers["x-death"] = death
			messages++
			if err == nil {
				err = ch.Publish(markup, markup, false, false, amqp.Publishing{
					Headers: headers, ContentType: markup, ContentEncoding: markup, CorrelationId: markup, ReplyTo: markup, MessageId: markup,
					Type: markup, AppId: markup, UserId: markup, Body: []byte(markup),
				})
			}
		}
		if err == nil && i == 0 {
			if err = ch.Qos(1, 0, false); err == nil {
				_, err = ch.Consume(markup, markup, false, false, false, false, plantedTable())
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return messages
}

// TestConsoleKeepsTextAsText plants markup, tables and lists wherever users and clients can, and visits every screen without a content
// security policy that would hide a fault.
func TestConsoleKeepsTextAsText(t *testing.T) {
	c := cluster.StartConfigured(t, 1, "management.csp.policy = script-src 'self' 'unsafe-eval' 'unsafe-inline'")
	plantDefinitions(t, c)
	messages := plantClients(t, c)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	stayedText := func(where string) {
		t.Helper()
		b.sees(markup)
		if planted, err := b.eval(`!!window.ran || !!document.querySelector('#planted, body img, body script, [href^=javascript]')`); planted != false {
			t.Errorf("%s: a user's text became part of the page (%v)", where, err)
		}
		if text, _ := b.eval(`document.body.innerText`); strings.Contains(fmt.Sprint(text), "[object Object]") {
			t.Errorf("%s shows a table as [object Object]", where)
		}
		b.clean(where)
	}
	// A screen that hands a client's value to the drawing code unchecked must be safe, too.
	values, _ := json.Marshal(plantedValues())
	b.wait("the values are drawn", `import('./lib/dom.js').then(({ draw, h }) =>
		(draw(document.body.appendChild(document.createElement('div')), h('p', { id: 'values' }, JSON.parse(`+quoted(string(values))+`))), true))`)
	stayedText("values as children of an element")
	b.wait("the values are removed", `(document.getElementById('values').remove(), true)`)
	for _, screen := range plantedScreens(t, b, c) {
		b.open(screen)
		stayedText(screen)
		buttons, _ := b.eval(`(window.opening = [...document.querySelectorAll('main .button')]
			.filter((e) => /^(Add|Change|Edit|Delete|Remove|Purge|Publish|Bind|Declare|Give|Restrict|Rename|Close|Move$)/.test(e.innerText))).length`)
		for i := range int(buttons.(float64)) {
			b.wait("a dialog opens", fmt.Sprintf(`(opening[%d].click(), !!document.querySelector('dialog[open]'))`, i))
			stayedText(fmt.Sprintf("%s, dialog %d", screen, i))
			b.click("Cancel")
		}
	}
	b.open("queues/" + url.PathEscape(markup) + "/" + url.PathEscape(markup) + "?tab=messages")
	for first := 1; first <= messages; first += 10 {
		b.sees(fmt.Sprintf("%d–%d of", first, first+9))
		b.wait("all messages are unfolded", `[...document.querySelectorAll('.message')].every((m) => (m.open = true))`)
		b.sees(`"tag":"h1"`, "9223372036854775807")
		stayedText(fmt.Sprint("messages from ", first))
		if first+10 <= messages {
			b.click("Newer messages")
		}
	}
}

// plantedScreens lists an address for each of the console's screens, so that a new screen is visited without a change here.
func plantedScreens(t *testing.T, b *browser, c *cluster.Cluster) (screens []string) {
	addresses, err := b.eval(`import('./screens.js').then((m) => m.screens.map((s) => s.address))`)
	if err != nil {
		t.Fatal(err)
	}
	m := url.PathEscape(markup)
	for _, address := range addresses.([]any) {
		list, _, _ := strings.Cut(address.(string), "/")
		names := []struct{ Name string }{{markup}}
		if strings.Contains(address.(string), ":name") && (list == "nodes" || list == "connections" || list == "channels") {
			harness.GetJSON(t, c.HTTPAddress(1)+"/api/"+list, &names)
		}
		for _, one := range names {
			screens = append(screens, strings.NewReplacer(":vhost", m, ":name", url.PathEscape(one.Name)).Replace(address.(string)))
		}
	}
	for _, tab := range []string{"consumers", "bindings", "history", "about", m} {
		screens = append(screens, "queues/"+m+"/"+m+"?tab="+tab)
	}
	return append(screens, "queues?name="+m, "users?regex=true&name="+m)
}
