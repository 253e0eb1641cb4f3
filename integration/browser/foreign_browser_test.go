//go:build browser

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// visitingPage can send a form, and log in as guest over both kinds of WebSockets.
const visitingPage = `<!doctype html><body><script>
function send(method, action, name, value) {
	const form = Object.assign(document.createElement('form'), { method, action, enctype: name === 'file' ? 'multipart/form-data' : 'text/plain' });
	form.append(Object.assign(document.createElement('input'), { name, value }));
	document.body.append(form);
	form.submit();
	return true;
}
// talk resolves to the first answer for which last is true.
const talk = (url, protocols, greeting, last) => new Promise((resolve) => {
	const socket = new WebSocket(url, protocols);
	socket.binaryType = 'arraybuffer';
	socket.onopen = () => socket.send(greeting);
	socket.onmessage = ({ data }) => last(data) && resolve(data);
});
const takeOverSTOMP = (url) => talk(url, [],
	'CONNECT\nlogin:guest\npasscode:guest\n\n\0SUBSCRIBE\ndestination:/amq/queue/orders\n\n\0', (frame) => /MESSAGE|ERROR/.test(frame));
// An anonymous client of MQTT is guest. The result is the return code of CONNACK.
const logInOverMQTT = (url) => talk(url, ['mqtt'], new Uint8Array([16, 13, 0, 4, 77, 81, 84, 84, 4, 2, 0, 0, 0, 1, 120]), () => true)
	.then((connack) => new Uint8Array(connack)[3]);
</script>`

func TestForeignPageChangesNothingAndTakesNoMessage(t *testing.T) {
	stomp, mqtt := harness.Loopback(harness.FreePort(t)), harness.Loopback(harness.FreePort(t))
	c := cluster.StartConfigured(t, 1, "web_stomp.tcp.listener = "+stomp+"\nweb_mqtt.tcp.listener = "+mqtt)
	harness.DeclareQueue(t, c, 1, "orders")
	publishMany(t, c, "orders", 1)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, visitingPage) }))
	defer site.Close()
	foreign := siteNamed("news", site.URL)
	b := startBrowser(t, foreign)
	visit := func(address string) {
		b.call("Page.navigate", map[string]any{"url": address}, nil)
		b.wait("the page is there", `location.origin === `+quoted(address)+` && typeof logInOverMQTT === 'function'`)
	}

	api := strings.Replace(c.HTTPAddress(1), "//", "//guest:guest@", 1) + "/api/"
	for _, address := range []string{api, siteNamed("broker", api)} {
		for _, form := range [][3]string{
			{"definitions", "file", `{"users":[{"name":"visitor","password":"secret","tags":"administrator"}]}`},
			{"queues/%2F/orders/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto","rest":"`, `"}`},
		} {
			visit(foreign)
			b.wait("the form is sent", fmt.Sprintf("send('post', %s, %s, %s)", quoted(address+form[0]), quoted(form[1]), quoted(form[2])))
			b.sees("A web page of another origin has sent this request")
		}
	}
	visit(foreign)
	b.wait("the test of aliveness is asked for", `send('get', `+quoted(api+"aliveness-test/%2F")+`, 'a', 'b')`)
	b.sees("A web page of another origin has sent this request")

	takeOverSTOMP, logInOverMQTT := `takeOverSTOMP('ws://`+stomp+`/ws')`, `logInOverMQTT('ws://`+mqtt+`/ws')`
	visit(foreign)
	b.wait("STOMP refuses guest", takeOverSTOMP+`.then((frame) => frame.includes('Access refused'))`)
	b.wait("MQTT refuses guest", logInOverMQTT+`.then((code) => code === 4)`)
	// After DNS rebinding, the page's own name leads to the node.
	b.wait("STOMP refuses guest under the page's name", siteNamed("news", takeOverSTOMP)+`.then((frame) => frame.includes('Access refused'))`)
	b.call("Page.navigate", map[string]any{"url": siteNamed("news", c.HTTPAddress(1)) + "/api/index.html"}, nil)
	b.wait("the API refuses guest under the page's name", `location.pathname === '/api/index.html' && fetch('definitions', { headers: {
		Authorization: 'Basic ' + btoa('guest:guest'), 'X-Requested-With': 'warren-console', 'Accept-Language': '' } }).then((r) => r.status === 401)`)
	if users, queues := c.Ctl(1, "list_users"), c.Ctl(1, "-s", "list_queues"); strings.Contains(users, "visitor") || queues != "orders\t1\n" {
		t.Errorf("after the foreign page:\n%s%s", users, queues)
	}

	visit(site.URL) // the same page on a loopback host
	b.wait("STOMP delivers the message", takeOverSTOMP+`.then((frame) => frame.includes('19.90'))`)
	b.wait("MQTT admits guest", logInOverMQTT+`.then((code) => code === 0)`)
}
