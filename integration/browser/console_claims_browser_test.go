//go:build browser

package browser

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// This file has the parts of TestConsoleIsTruthful about what pages claim, and about what can be found and read on them.

func (s scene) refusesAt(action, field, reason string) {
	s.t.Helper()
	s.click(action)
	s.wait(field+" is refused with "+quoted(reason), fmt.Sprintf(
		`document.querySelector('.field:has([name=%s][aria-invalid]) .error')?.innerText.includes(%s) === true`, quoted(field), quoted(reason)))
	s.wait("there is no Erlang term", `!/<<"|\{\w+,/.test(document.querySelector('dialog .error').innerText)`)
	s.clean("a refusal", "400")
}

func (s scene) declarationsSayWhatHappened() {
	s.queue("existing", 0)
	s.open("exchanges")
	s.click("Declare an exchange")
	s.set("name", "amq.direct")
	s.refuses("Declare", "The exchange amq.direct exists already")
	s.open("queues")
	s.click("Declare a queue")
	s.set("name", "existing", "node", s.c.Name(2))
	s.refuses("Declare", "The queue existing exists already")

	s.wait("the dialog is closed", `!document.querySelector('dialog')`)
	s.click("Declare a queue")
	s.set("name", "wrong", "x-expires", "0")
	s.refusesAt("Declare", "x-expires", "it must be more than 0")
	s.fits("refusal")
	s.set("x-expires", "", "x-max-priority", "999")
	s.refusesAt("Declare", "x-max-priority", "999 is too large")
	s.set("x-max-priority", "", "arguments", `{"x-message-ttl":"long"}`)
	s.refusesAt("Declare", "arguments", "x-message-ttl: it must be a whole number")

	s.open("policies")
	s.click("Add a policy")
	s.set("name", "wrong", "pattern", "^none$", "expires", "0")
	s.refusesAt("Add", "expires", "0 is not a valid")
	s.set("expires", "", "others", `{"max-lenght":5}`)
	s.refusesAt("Add", "others", "max-lenght: 5 are not recognised")
	s.open("federation")
	s.click("Add an upstream")
	s.set("name", "wrong", "uri", "east")
	s.refusesAt("Add", "uri", "it must begin with amqp://")
}

func (s scene) publishSaysWhoHasIt() {
	s.queue("roomy", 0)
	s.put("queues/%2F/full", `{"durable":true,"arguments":{"x-max-length":0,"x-overflow":"reject-publish"}}`)
	s.open("exchanges/%2F/amq.fanout")
	s.click("Publish")
	s.click("Publish")
	s.sees("it was routed to no queue")
	for _, queue := range []string{"roomy", "full"} {
		mustAPI(s.t, s.c, "POST", "bindings/%2F/e/amq.fanout/q/"+queue, "{}")
	}
	s.click("Publish")
	s.sees("Any other queue that it was routed to has it")
	s.fits("publish")
	harness.Holds(s.t, s.c, "roomy", 1)
}

func (s scene) previewCountsTruly() {
	s.queue("news", 100)
	s.put("exchanges/%2F/news", `{"type":"fanout"}`)
	s.open("policies")
	s.click("Add a policy")
	s.set("name", "news", "pattern", "^news$", "apply-to", "all", "mode", "all")
	s.sees("2 mirrors would come", "hold 100 messages", "1 exchange in the virtual host / would have this policy")
	s.set("max-length", "10")
	s.sees("would drop up to 90 messages of queue 'news'")
	s.fits("policy")
	s.set("max-length", "")
	s.submit("Add")
	s.has("queues/%2F/news?columns=synchronised_slave_nodes", `","`)
	s.clickInRow("news", "Edit")
	s.set("mode", "nodes", "nodes", "rabbit@elsewhere")
	s.sees("names no node of this cluster, so the copies stay", "names rabbit@elsewhere", "No copy moves")
	s.lacks("the copies go from")
}

func (s scene) queuesSortByFindings() {
	s.put("vhosts/marks", "{}")
	s.put("policies/marks/unmet", `{"pattern":"^z-red$","definition":{"ha-mode":"exactly","ha-params":1,"ha-min-in-sync":2}}`)
	for _, name := range []string{"a-well", "m-amber", "n-well", "z-red"} {
		s.put("queues/marks/"+name, `{"durable":true}`)
	}
	mustAPI(s.t, s.c, "POST", "queues/marks/m-amber/actions", `{"action":"pause"}`)
	s.has("queues/marks?page=1&page_size=1&sort=warren_severity&sort_reverse=true&columns=name", `"items":[{"name":"z-red"}]`)
	lists := func(want string) {
		s.t.Helper()
		s.wait("the list is "+want, `[...document.querySelectorAll('tbody td.name a')].map((a) => a.innerText).join(' ') === `+quoted(want))
	}
	s.open("queues?vhost=marks")
	s.click("State")
	lists("z-red m-amber a-well n-well")
	s.look("light", 360)
	s.open("queues?vhost=marks")
	s.tick("findings")
	lists("z-red m-amber")
	s.sees("2 of 4 queues")
	s.wait("the sidebar shows the list's virtual host", `(choice => choice.value === 'marks' && choice.lastChild.value === 'shop')(document.querySelector('.side select'))`)
	s.fits("queues")
	s.open("vhosts")
	mustAPI(s.t, s.c, "DELETE", "vhosts/marks", "")
}

func (s scene) oddObjectsBreakNoList() {
	s.open("federation")
	s.click("Add an upstream set")
	s.set("name", "nobody")
	s.submit("Add")
	s.sees("nobody none: the set is empty")
	s.fits("federation")
	cells := s.run(`Promise.all(['parts', 'dom'].map((name) => import('./lib/' + name + '.js'))).then(([{ table }, { draw }]) => {
		const box = document.createElement('div');
		draw(box, table([{ head: '', cell: (row) => row.value.name }], [{}, { value: { name: ', usual' } }]));
		return box.textContent;
	})`)
	if cells != "cannot be shown, usual" {
		s.t.Errorf("a table with an odd row shows %q", cells)
	}
	s.clean("an odd row", "TypeError")
}

func (s scene) clientsHaveNames() {
	clientChannel(s.t, s.c, 2, "billing")
	s.open("channels")
	s.sees("billing")
	s.fits("channels")
	s.open("connections")
	s.click("Columns")
	s.tick("Library")
	s.submit("Show them")
	s.sees(fmt.Sprint(amqp.NewConnectionProperties()["product"]))
}

func (s scene) bindingsDifferOnAPhone() {
	s.queue("sorted", 0)
	for _, format := range []string{"pdf", "zip"} {
		mustAPI(s.t, s.c, "POST", "bindings/%2F/e/amq.headers/q/sorted", `{"arguments":{"format":"`+format+`"}}`)
	}
	s.open("exchanges/%2F/amq.headers")
	s.fits("bindings")
	s.look("light", 360)
	defer s.look("light", 1280)
	s.sees(`format: "pdf"`, `format: "zip"`)
	s.click("Remove")
	s.wait("the question has the arguments", `document.querySelector('dialog').innerText.includes('{"format":')`)
}

func (s scene) largeBodyIsDownloaded() {
	s.queue("large", 0)
	body := bytes.Repeat([]byte{0xff, 0, 'a'}, 1<<20)
	if err := clientChannel(s.t, s.c, 1, "uploader").Publish("", "large", false, false, amqp.Publishing{Body: body}); err != nil {
		s.t.Fatal(err)
	}
	s.open("queues/%2F/large?tab=messages")
	if saved := s.downloaded("Download all"); !bytes.Equal(saved, body) {
		s.t.Errorf("the download has %d bytes, and differs from the body of %d", len(saved), len(body))
	}
	s.fits("body")
}

func (s scene) lastAdministratorIsWarned() {
	const warning = "guest is the last administrator"
	s.open("users/guest")
	s.click("Change")
	s.lacks(warning)
	s.tick("tag-administrator")
	s.sees(warning)
	s.fits("user")
	s.submit("Cancel")
	s.click("Delete")
	s.sees(warning)
}

// policymakerSeesOnlyOwnShovel also checks that nothing of the user before stays in the sidebar.
func (s scene) policymakerSeesOnlyOwnShovel() {
	s.put("users/maker", `{"password":"secret","tags":"policymaker"}`)
	s.put("permissions/%2F/maker", `{"configure":".*","write":".*","read":".*"}`)
	for path, exchange := range map[string]string{"%2F/own": "absent", "shop/hidden": "amq.direct"} {
		s.put("parameters/shovel/"+path, `{"value":{"src-uri":"amqp://","src-exchange":"`+exchange+`","dest-uri":"amqp://","dest-queue":"jobs"}}`)
		defer mustAPI(s.t, s.c, "DELETE", "parameters/shovel/"+path, "")
	}
	s.run(`window.leaked = false; new MutationObserver(() => {
		leaked ||= /maker.*Sign out/.test(document.querySelector('.side')?.textContent) && !!document.querySelector('.side option[value=shop]');
	}).observe(document.body, { childList: true, subtree: true })`)
	s.changeUser("maker", "secret")
	defer s.changeUser("guest", "guest")
	s.open("shovels")
	s.sees("no exchange 'absent'")
	s.lacks("hidden")
	if s.run(`leaked`) != false {
		s.t.Error("the sidebar showed the virtual hosts of the user before")
	}
	s.open("federation")
	s.sees("There are no links")
}

func (s scene) maintenanceSaysWhatMoved() {
	s.c.Ctl(1, "set_policy", "--priority", "9", "news", "^news$", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	s.queue("news", 0)
	s.has("queues/%2F/news?columns=synchronised_slave_nodes", `","`)
	s.open("copies")
	s.click("Spread the masters")
	s.submit("Spread them")
	s.sees("No master has moved")

	s.open("nodes/" + s.c.Name(1))
	s.click("Put it into maintenance")
	s.sees("Its clients are disconnected")
	s.lacks("shut out")
	s.submit("Put it into maintenance")
	s.sees("1 master has moved")
	mustAPI(s.t, s.c, "POST", "nodes/"+s.c.Name(2)+"/drain", "{}")
	s.open("nodes/" + s.c.Name(3))
	s.click("Put it into maintenance")
	s.sees("No node would serve clients. They are all shut out")
	s.fits("drain")
	s.click("Cancel")
	for node := 1; node <= 2; node++ {
		mustAPI(s.t, s.c, "POST", "nodes/"+s.c.Name(node)+"/revive", "{}")
		cluster.Eventually(s.t, browserTimeout, "the node serves clients", func() bool { return s.c.Up(node) })
	}
}

// deadLettersAreWhereThePageSays kills the node that has the masters of both queues while the page sends dead letters back.
func (s scene) deadLettersAreWhereThePageSays() {
	const all = 300
	s.c.Ctl(1, "set_policy", "--priority", "9", "refunds", "^refunds", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	s.put("queues/%2F/refunds.dead", map[string]any{"durable": true, "node": s.c.Name(2)})
	s.put("queues/%2F/refunds", map[string]any{
		"durable": true, "node": s.c.Name(2), "arguments": map[string]string{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "refunds.dead"},
	})
	publishMany(s.t, s.c, "refunds", all)
	mustAPI(s.t, s.c, "POST", "queues/%2F/refunds/get", map[string]any{"count": all, "ackmode": "reject_requeue_false", "encoding": "auto"})
	harness.Holds(s.t, s.c, "refunds.dead", all)
	for _, queue := range []string{"refunds", "refunds.dead"} {
		s.has("queues/%2F/"+queue+"?columns=synchronised_slave_nodes", `","`)
	}

	s.open("queues/%2F/refunds.dead?tab=messages")
	s.click("Send them back")
	s.set("total", "250", "rate", "50")
	s.submit("Move")
	s.wait("the move is under way", `/^[1-9]\d+\smessages moved/.test(document.querySelector('.notice.progress')?.innerText.trim()) &&
		document.querySelector('.notice.progress button').innerText === 'Stop'`)
	s.c.Kill(2)
	s.wait("the move has ended", `document.querySelector('.notice.progress button')?.innerText === 'Close'`)
	said := fmt.Sprint(s.run(`document.querySelector('.notice.progress').innerText`))
	count := func(words string) (n int) {
		if number := regexp.MustCompile(`(\d+)` + words).FindStringSubmatch(said); number != nil {
			n, _ = strconv.Atoi(number[1]) // the pattern has matched digits
		}
		return n
	}
	// If the kill takes the answer to a batch, the page cannot rule out a consumer. These queues have none, so that batch must have moved.
	unanswered := count(`: gone after a failover: moved, unless a consumer was faster`)
	moved := count(`.messages moved`) + unanswered
	if moved == 0 || count(`.uncertain`) != unanswered {
		s.t.Fatalf("the page does not say where the messages are: %s", said)
	}
	s.t.Logf("the page says: %s", said)

	ch, found := clientChannel(s.t, s.c, 1, "auditor"), map[string]string{}
	for queue, want := range map[string]int{"refunds": moved, "refunds.dead": all - moved} {
		harness.Holds(s.t, s.c, queue, want)
		for range want {
			d, got, err := ch.Get(queue, false)
			if !got || found[d.MessageId] != "" {
				s.t.Fatalf("%s lacks a message (%v), or has %q, which is also in %q", queue, err, d.MessageId, found[d.MessageId])
			}
			found[d.MessageId] = queue
		}
	}
	s.clean("a node is killed", "503")
}
