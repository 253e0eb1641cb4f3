//go:build browser

package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleUndoPlanAndGroups drives the screens of removed messages, effects and groups. The last part kills the third node, which has the
// masters of the mirrored queues. SCREENSHOTS= names a directory for pictures.
func TestConsoleUndoPlanAndGroups(t *testing.T) {
	c := cluster.Start(t, 3)
	mustAPI(t, c, "PUT", "policies/%2F/mirrored", `{"pattern":"^m\\.","apply-to":"queues","definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1366)
	b.signIn("guest", "guest")
	b.ready()
	for _, part := range []struct {
		name string
		run  func(scene)
	}{
		{"UndoByKeyboard", scene.purgeIsUndoneByKeyboard}, {"Removed", scene.removedMessagesAreFoundAndReplayed}, {"RawBody", scene.bodyHasARawView},
		{"Groups", scene.groupsNameTheirHolder}, {"Effects", scene.formsShowTheirEffects}, {"Import", scene.importShowsItsDifferences},
		{"Overruled", scene.settingsSayWhichApplies}, {"UndoNotes", scene.deletionsSayWhatReturns}, {"Hints", scene.formsHintAtMistakes},
		{"OlderNode", scene.olderNodeHidesNothing}, {"TakenName", scene.addingReplacesNoParameter}, {"ResumedReplay", scene.replayShowsWhatIsLeft},
		{"NodeKilled", scene.newScreensOutliveANode},
	} {
		t.Run(part.name, func(t *testing.T) {
			b.t = t
			s := scene{b, t, c}
			s.run(`document.querySelector('dialog')?.close()`)
			s.open("nodes") // a screen of the previous part may have the same address
			part.run(s)
			b.clean(part.name)
		})
	}
}

// fitsLaptopAndPhone checks that nothing is wider than a low laptop's window or a phone. Its pictures show the element of the selector.
func (s scene) fitsLaptopAndPhone(name, selector string) {
	s.t.Helper()
	for _, size := range [][2]int{{390, 760}, {1366, 660}} {
		s.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": size[0] < 600}, nil)
		s.still()
		if s.run(`[document.documentElement, ...document.querySelectorAll('dialog')].some((e) => e.scrollWidth > e.clientWidth)`) == true {
			s.t.Errorf("%s is wider than a window of %d pixels", name, size[0])
		}
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			s.run(`document.querySelector(` + quoted(selector) + `).scrollIntoView(); scrollBy(0, -60)`)
			s.still()
			s.pictureOfWindow(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, size[0])))
		}
	}
	s.namesControls(name)
}

// pictureOfWindow writes what the window shows at its present scroll position to a file, in PNG.
func (s scene) pictureOfWindow(file string) {
	s.t.Helper()
	var shot struct{ Data []byte }
	s.call("Page.captureScreenshot", nil, &shot)
	if err := os.WriteFile(file, shot.Data, 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// queueOn declares a durable queue whose master is on a node, and fills it with persistent messages.
func (s scene) queueOn(node int, name string, messages int) {
	s.t.Helper()
	s.put("queues/%2F/"+name, fmt.Sprintf(`{"durable":true,"node":%q}`, s.c.Name(node)))
	if messages > 0 {
		publishMany(s.t, s.c, name, messages)
	}
}

// send publishes one message with these properties, given as JSON.
func (s scene) send(vhost, queue, body, properties string) {
	s.t.Helper()
	mustAPI(s.t, s.c, "POST", "exchanges/"+vhost+"/amq.default/publish",
		fmt.Sprintf(`{"routing_key":%q,"payload":%s,"payload_encoding":"string","properties":%s}`, queue, quoted(body), properties))
}

func (s scene) purgeIsUndoneByKeyboard() {
	s.queueOn(1, "m.keys", 2)
	mustAPI(s.t, s.c, "DELETE", "queues/%2F/m.keys/contents", "") // the undo must leave this earlier purge alone
	s.open("queues/%2F/m.keys")
	publishMany(s.t, s.c, "m.keys", 5)
	s.send("%2F", "m.keys", "passing", `{"delivery_mode":1}`)
	s.tabTo("Purge")
	s.press(keyEnter)
	s.sees("6 messages at present", "1 transient message cannot be brought back")
	s.fitsLaptopAndPhone("purge", "dialog")
	s.tabTo("Purge")
	s.press(keyEnter)
	s.sees("6 messages removed from m.keys", "The transient ones cannot be brought back")
	harness.Holds(s.t, s.c, "m.keys", 0)
	s.fitsLaptopAndPhone("purged", "main")
	s.tabTo("Undo the purge")
	s.press(keyEnter)
	s.sees("5 messages would be replayed")
	s.fitsLaptopAndPhone("undo", "dialog")
	s.press(keyEnter)
	s.sees("5 messages replayed. Done.")
	s.lacks("Undo the purge")
	harness.Holds(s.t, s.c, "m.keys", 5)

	s.put("policies/%2F/forgetful", `{"pattern":"^forgetful$","definition":{"keep-removed":"none"}}`)
	s.queueOn(1, "forgetful", 2)
	s.open("queues/%2F/forgetful")
	s.click("Purge")
	s.sees("This cannot be undone, because a policy sets keep-removed to none")
	s.submit("Purge")
	s.sees("None of them is kept")
	s.lacks("Undo the purge")
}

func (s scene) replayShowsWhatIsLeft() {
	s.queueOn(1, "resumed", 300)
	s.open("queues/%2F/resumed")
	s.click("Purge")
	s.submit("Purge")
	s.sees("300 messages removed")
	mustAPI(s.t, s.c, "POST", "queues/%2F/resumed/removed/replay", `{"removed":"purged","select":{"limit":240}}`)
	harness.Holds(s.t, s.c, "resumed", 240)
	s.click("Show them")
	s.sees("purged 300")
	s.click("Replay")
	s.set("rate", "1")
	s.submit("Replay")
	s.sees("240 skipped")
	s.wait("the bar leaves out the skipped messages", `(bar => bar.firstChild.offsetWidth < bar.offsetWidth / 2)(document.querySelector('.progress .meter'))`)

	s.run(`{ const plain = window.plainFetch = fetch; window.fetch = (url, options) =>
		String(url).endsWith('/messages/tasks') ? Promise.reject(new TypeError('no answer')) : plain(url, options); }`)
	defer s.run(`void (window.fetch = plainFetch)`)
	s.sees("the outcome is unknown", "brings back the rest")
	s.wait("the replay has no bar and no Stop", `!document.querySelector('.progress .meter, .progress .danger')`)
	s.run(`void (window.fetch = plainFetch)`)
	s.click("Stop")
	s.sees("Stopped.", "Undo the purge")

	s.click("Replay")
	s.submit("Replay")
	s.lacks("Undo the purge")
	harness.Holds(s.t, s.c, "resumed", 300)
}

func (s scene) addingReplacesNoParameter() {
	s.put("parameters/shovel/%2F/mover", `{"value":{"src-uri":"amqp://","src-queue":"first","dest-uri":"amqp://","dest-queue":"last"}}`)
	defer mustAPI(s.t, s.c, "DELETE", "parameters/shovel/%2F/mover", "")
	s.open("shovels")
	s.sees("mover")
	s.click("Add a shovel")
	s.set("src-queue", "other", "dest-queue", "last", "name", "mover")
	s.sees("This name is taken")
	s.refuses("Add", "The shovel mover exists already. Nothing was changed.")
	s.has("parameters/shovel/%2F/mover", `"src-queue":"first"`)
}

// choose sets a control outside a dialog, and tells the page that it has changed.
func (s scene) choose(name, value string) {
	s.t.Helper()
	s.set(name, value)
	s.run(fmt.Sprintf(`document.querySelector('[name=%s]').dispatchEvent(new Event('change'))`, quoted(name)))
}

func (s scene) removedMessagesAreFoundAndReplayed() {
	s.queueOn(2, "m.jobs", 15)
	s.queueOn(1, "second.try", 0)
	mustAPI(s.t, s.c, "POST", "queues/%2F/m.jobs/get", `{"count":3,"ackmode":"reject_requeue_false","encoding":"auto"}`)
	mustAPI(s.t, s.c, "DELETE", "queues/%2F/m.jobs/contents", "")
	s.open("queues/%2F/m.jobs?tab=removed")
	s.sees("purged 12", "rejected 3", `{"number": 1000`)
	s.fitsLaptopAndPhone("removed", ".tabs")
	s.click("Newer messages")
	s.sees("page 2", `{"number": 1014`)

	s.choose("until", "2020-01-01T00:00")
	s.sees("older than the keeping time", "None were found in the time that is known")
	s.choose("until", "")
	s.choose("cause", "rejected")
	s.sees("rejected 3")
	s.lacks("purged 12")
	s.click("Replay")
	s.set("to", "second.try")
	s.sees("3 messages would be replayed to second.try")
	s.fitsLaptopAndPhone("replay", "dialog")
	s.submit("Replay")
	s.sees("3 messages replayed to second.try. Done.", "rejected replayed")
	harness.Holds(s.t, s.c, "second.try", 3)

	s.choose("cause", "any")
	s.set("text", "1007")
	s.click("Find")
	s.sees("purged 1 ", `{"number": 1007`)
	s.lacks("rejected 3")
	s.run(`document.querySelector('.choosable input').click()`)
	s.click("Replay")
	s.sees("Replay the 1 chosen message?", "1 message would be replayed")
	s.submit("Replay")
	harness.Holds(s.t, s.c, "m.jobs", 1)

	s.put("permissions/%2F/guest", `{"configure":".*","write":"","read":".*"}`)
	defer s.put("permissions/%2F/guest", `{"configure":".*","write":".*","read":".*"}`)
	s.open("queues/%2F/second.try?tab=removed")
	s.click("Purge")
	s.submit("Purge")
	s.sees("A user who may write to amq.default can undo this", "purged 3")
	s.lacks("Undo the purge")
	s.lacks("Replay")
}

func (s scene) bodyHasARawView() {
	const body = "{ \"a\":1.0,\t\"b\":\"\\u00e9\" }"
	s.queueOn(1, "json", 0)
	s.send("%2F", "json", body, `{}`)
	s.open("queues/%2F/json?tab=messages")
	s.sees(`"b": "é"`)
	s.click("Raw body")
	s.wait("the body is shown as it was sent", `(raw => raw.checkVisibility() && raw.innerText === `+quoted(body)+`)(document.querySelector('.raw > code'))`)
	s.lacks(`"b": "é"`)
	s.fitsLaptopAndPhone("raw", ".tabs")
}

// holdFirst starts a consumer on the first node that acknowledges nothing, and waits for its one delivery.
func (s scene) holdFirst(queue, client string) {
	s.t.Helper()
	ch := clientChannel(s.t, s.c, 1, client)
	var deliveries <-chan amqp.Delivery
	err := ch.Qos(1, 0, false)
	if err == nil {
		deliveries, err = ch.Consume(queue, "tag-1", false, false, false, false, nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	<-deliveries
}

func (s scene) groupsNameTheirHolder() {
	s.queueOn(3, "m.orders", 0)
	s.open("policies")
	s.click("Add a policy")
	s.set("name", "ordered", "pattern", `^m\.orders$`, "priority", "1", "mode", "all", "group-by", "header:customer", "group-mode", "ordered", "keep-removed", "all")
	s.sees("1 queue in the virtual host / would have this policy")
	s.fitsLaptopAndPhone("policy", "[name=group-by]")
	s.submit("Add")
	s.sees("The policy applies to 1 queue")
	s.has("policies/%2F/ordered", `"group-by":"header:customer","group-mode":"ordered"`)
	s.has("policies/%2F/ordered", `"keep-removed":"all"`)
	for _, customer := range []string{"<b>ada</b>", "<b>ada</b>", "<b>ada</b>", "<b>ada</b>", "bert"} {
		s.send("%2F", "m.orders", "order", `{"delivery_mode":2,"headers":{"customer":`+quoted(customer)+`}}`)
	}
	s.holdFirst("m.orders", "slow-worker")
	s.open("queues/%2F/m.orders")
	s.sees("By header:customer, each key in order: 2 keys, 1 blocked", "<b>ada</b> 3 slow-worker has held a message for", "bert 1")
	s.fitsLaptopAndPhone("groups", ".tabs")
}

func (s scene) formsShowTheirEffects() {
	s.queueOn(1, "graves", 4)
	s.put("exchanges/%2F/dead", `{"type":"fanout"}`)
	mustAPI(s.t, s.c, "POST", "bindings/%2F/e/dead/q/graves", `{}`)
	s.put("queues/%2F/mortal", `{"durable":true,"arguments":{"x-dead-letter-exchange":"dead"}}`)
	s.put("parameters/federation-upstream/%2F/far", `{"value":{"uri":"amqp://guest:guest@`+s.c.Address(2)+`/none"}}`)
	s.put("exchanges/%2F/federated", `{"type":"fanout"}`)
	s.put("policies/%2F/federate", `{"pattern":"^federated$","definition":{"federation-upstream":"far"}}`)
	s.put("users/ada", `{"password":"secret","tags":"monitoring"}`)
	s.put("permissions/%2F/ada", `{"configure":".*","write":".*","read":".*"}`)
	_, before := harness.HTTPAPI(s.t, s.c, 1, "GET", "definitions", "")
	for _, form := range []struct {
		screen, row, button, effect string
		losses                      int
	}{
		{"queues/%2F/graves?tab=bindings", "dead", "Remove", "queue 'mortal'", 1},
		{"exchanges/%2F/dead", "", "Delete", "queue 'mortal'", 2},
		{"exchanges/%2F/dead", "", "Delete", "Accept that bindings are removed", 2},
		{"users/guest", "/", "Remove", "you lose access", 1},
		{"users/guest", "", "Delete", "you lose access", 1},
		{"federation", "far", "Remove", "exchange 'federated'", 2},
		{"policies", "mirrored", "Remove", "less safe", 1},
		{"queues/%2F/graves", "", "Delete", "4 messages", 2},
	} {
		s.open(form.screen)
		if form.row == "" {
			s.click(form.button)
		} else {
			s.clickInRow(form.row, form.button)
		}
		s.wait(form.screen+" shows "+form.effect, `document.querySelector('dialog').innerText.includes(`+quoted(form.effect)+`)`)
		if form.losses > 0 {
			s.showsLosses(form.losses)
			s.run(`document.querySelector('dialog form').requestSubmit()`)
		}
		s.click("Cancel")
	}
	s.open("users/guest")
	s.click("Change")
	s.tick("tag-administrator")
	s.sees("of user 'guest', who makes the change.")
	s.lacks("of user 'guest'.")
	s.click("Cancel")

	// The refusal shows that the preview has been drawn. The form's own words need no notice that repeats them.
	s.open("users/ada")
	s.clickInRow("/", "Edit")
	s.set("write", "(")
	s.sees("The node would refuse this")
	s.set("write", "")
	s.lacks("The node would refuse this")
	s.lacks("user 'ada'")
	s.click("Cancel")

	// One tick does not cover the other loss, however low the window is.
	s.open("queues/%2F/graves")
	s.click("Delete")
	s.showsLosses(2)
	s.fitsLaptopAndPhone("delete", "dialog")
	s.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 640, "height": 320, "deviceScaleFactor": 1, "mobile": false}, nil)
	s.showsLosses(2)
	s.accept("queues are deleted")
	s.run(`document.querySelector('dialog form').requestSubmit()`)
	s.look("light", 1366)
	if _, after := harness.HTTPAPI(s.t, s.c, 1, "GET", "definitions", ""); after != before {
		s.t.Fatalf("the previews have changed the definitions from\n%s\nto\n%s", before, after)
	}
	s.accept("routes end")
	s.submit("Delete")
	s.has("queues/%2F/graves", "Not Found")
	s.clean("the page of the deleted queue", "404")
}

// chooseFile writes a file of definitions, and chooses it in the page's form.
func (s scene) chooseFile(file, content string) {
	s.t.Helper()
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
	var field struct{ Result struct{ ObjectID string } }
	s.call("Runtime.evaluate", map[string]any{"expression": `document.querySelector('[type=file]')`}, &field)
	s.call("DOM.setFileInputFiles", map[string]any{"objectId": field.Result.ObjectID, "files": []string{file}}, nil)
}

func (s scene) importShowsItsDifferences() {
	const definitions = `{"global_parameters":[{"name":"cluster_name","value":"staging"}],
		"queues":[{"vhost":"/","name":"vault","protected_from_deletion":true}],
		"policies":[{"vhost":"/","name":"short","pattern":"^short$","definition":{"max-length":%d}},
			{"vhost":"/","name":"fresh","pattern":"^fresh$","definition":{"max-length":1}}],
		"parameters":[{"vhost":"/","component":"shovel","name":"carry",
			"value":{"src-uri":"amqp://guest:guest@%s","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}}]}`
	s.put("policies/%2F/short", `{"pattern":"^short$","definition":{"max-length":1000}}`)
	file := filepath.Join(s.t.TempDir(), "topology.json")
	s.open("definitions")
	s.chooseFile(file, fmt.Sprintf(definitions, 5, s.c.Address(1)))
	s.sees("max-length 1000 -> 5")
	corrected := fmt.Sprintf(definitions, 500, s.c.Address(1))
	s.chooseFile(file, corrected)
	s.sees("~ policy short max-length 1000 -> 500", "+ policy fresh", "+ shovel carry", "4 to add, 1 to change.", "The cluster would be renamed", "to staging.")
	s.lacks(": changed")
	s.lacks("guest:guest")
	s.fitsLaptopAndPhone("import", "[type=file]")

	changesOf := func(path string) string {
		var report struct{ Changes json.RawMessage }
		_, text := harness.HTTPAPI(s.t, s.c, 1, "POST", path, corrected)
		if err := json.Unmarshal([]byte(text), &report); err != nil {
			s.t.Fatalf("%s: %v", text, err)
		}
		return string(report.Changes)
	}
	imported, applied := changesOf("definitions?dry_run=true&changes=true"), changesOf("apply?dry_run=true")
	if imported == "" || imported != applied {
		s.t.Errorf("the import has the differences\n%s\nand warren apply\n%s", imported, applied)
	}

	s.click("Import")
	s.sees("The definitions are imported")
	s.has("policies/%2F/short", `"max-length":500`)
	s.has("queues/%2F/vault", `"protected_from_deletion":true`)
	if exported := string(s.downloaded("Download definitions")); !strings.Contains(exported, `"protected_from_deletion": true`) {
		s.t.Errorf("the export lacks the queue's protection:\n%s", exported)
	}
	mustAPI(s.t, s.c, "DELETE", "parameters/shovel/%2F/carry", "")

	s.chooseFile(file, `{"queues":[{"vhost":"/","name":"vault","arguments":{"x-max-length":3}}]}`)
	s.sees("1 ignored.", "x-max-length is '3' in the file, but not set in the cluster.")
}

func (s scene) settingsSayWhichApplies() {
	s.put("policies/%2F/capped", `{"pattern":"^capped$","definition":{"max-length":10,"message-ttl":90000}}`)
	s.put("queues/%2F/capped", `{"durable":true,"arguments":{"x-message-ttl":60000}}`)
	s.open("queues/%2F/capped?tab=about")
	s.click("Alter")
	s.set("x-max-length", "500")
	s.submit("Alter it")
	s.sees("The arguments are saved, but a policy sets max-length to 10")
	s.open("queues/%2F/capped")
	s.sees("x-max-length 500 does not apply, because the policy wins", "max-length 10 by a policy, applies",
		"x-message-ttl 60000 applies", "message-ttl 90000 by a policy, does not apply, because the argument wins")
	s.fitsLaptopAndPhone("overruled", ".tabs")

	s.open("policies")
	s.click("Add a policy")
	s.set("name", "idle", "pattern", "^nothing$", "max-length", "1")
	s.submit("Add")
	s.sees("The policy is saved, but applies to nothing at present")
}

func (s scene) deletionsSayWhatReturns() {
	s.put("vhosts/mixed", "{}")
	s.put("queues/mixed/work", `{"durable":true}`)
	s.put("queues/mixed/passing", `{"durable":false}`)
	s.put("queues/mixed/fleeting", `{"durable":true,"auto_delete":true}`)
	for _, queue := range []string{"work", "work", "passing"} {
		s.send("mixed", queue, "x", `{"delivery_mode":1}`)
	}
	s.send("mixed", "fleeting", "x", `{"delivery_mode":2}`)
	for _, deletion := range [][2]string{
		{"queues/mixed/work", "2 transient messages cannot be brought back. The rest of the queue can be undeleted for 24 hours"},
		{"queues/mixed/passing", "This cannot be undone."},
		{"queues/mixed/fleeting", "This can be undone for 24 hours"},
		{"vhosts/mixed", "1 transient, exclusive or auto-delete queue and 3 messages cannot be brought back."},
	} {
		s.open(deletion[0])
		s.click("Delete")
		s.sees(deletion[1])
		if !strings.HasPrefix(deletion[0], "vhosts") {
			s.click("Cancel")
		}
	}
	s.set("name", "mixed")
	s.sees("would delete")
	s.fitsLaptopAndPhone("delete-vhost", "dialog")
	s.submitAccepting("Delete", "'work'", "'fleeting'")
	s.sees("mixed is deleted")
	s.clean("the page of the deleted virtual host", "404")
}

func (s scene) formsHintAtMistakes() {
	s.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 1366, "height": 660, "deviceScaleFactor": 1, "mobile": false}, nil)
	s.open("queues")
	s.click("Declare a queue")
	s.set("name", "  ")
	s.sees("This has nothing but blanks")
	s.set("name", "orders ", "x-dead-letter-exchange", "nowhere")
	s.sees("This ends with a blank", "There is no exchange “nowhere” in the virtual host /. Dead letters are dropped")
	s.pressEnterIn("name") // the warning is below the window's edge, so the form stops and shows it
	s.wait("the warning is in view", `document.querySelector('dialog .notice').getBoundingClientRect().bottom <= innerHeight`)
	s.has("queues/%2F/orders%20", "Not Found")
	s.fitsLaptopAndPhone("hints", "dialog h2")
	s.set("name", "orders", "x-dead-letter-exchange", "amq.fanout")
	s.lacks("with a blank")
	s.lacks("There is no exchange")
	s.click("Cancel")

	s.open("policies")
	s.click("Add a policy")
	s.set("name", " late", "pattern", "^nothing$", "dead-letter-exchange", "nowhere")
	s.sees("This begins with a blank", "exchange 'nowhere' does not exist")
	s.click("Cancel")

	s.open("exchanges")
	s.click("Declare an exchange")
	s.set("name", "news", "arguments", `{"alternate-exchange":"nowhere"}`)
	s.sees("There is no exchange “nowhere”")
	s.click("Cancel")
}

func (s scene) newScreensOutliveANode() {
	s.put("policies/%2F/tenants", `{"pattern":"^tenants$","definition":{"group-by":"header:source","group-mode":"fair"}}`)
	s.put("policies/%2F/in-order", `{"pattern":"^m\\.steps$","priority":1,`+
		`"definition":{"ha-mode":"all","ha-sync-mode":"automatic","group-by":"header:source","group-mode":"ordered"}}`)
	s.queueOn(3, "m.steps", 4)
	s.holdFirst("m.steps", "patient-worker")
	s.queueOn(3, "tenants", 3)
	mustAPI(s.t, s.c, "DELETE", "queues/%2F/tenants/contents", "")
	s.queueOn(3, "m.invoices", 7)
	s.open("queues/%2F/m.invoices")
	s.click("Purge")
	s.submit("Purge")
	s.sees("7 messages removed from m.invoices")

	s.c.Kill(3)
	s.has("queues/%2F/m.invoices?columns=state,warren_figures_known", `{"state":"running","warren_figures_known":true}`)
	s.click("Show them")
	s.sees("purged 7")
	s.click("Undo the purge")
	s.submit("Replay")
	s.sees("7 messages replayed. Done.")
	harness.Holds(s.t, s.c, "m.invoices", 7)

	s.open("queues/%2F/m.steps")
	s.sees("importer 3 patient-worker has held a message for")

	// The only copy of this queue was on the killed node, so nothing about it may look like zero.
	s.open("queues/%2F/tenants")
	s.sees("The keys are unknown")
	s.open("queues/%2F/tenants?tab=removed")
	s.sees("are unknown: ", "None were found in the time that is known")
	s.fitsLaptopAndPhone("removed-unknown", ".tabs")
	s.click("Delete")
	s.sees("their number is unknown")
	s.showsLosses(1)
	s.click("Cancel")
}
