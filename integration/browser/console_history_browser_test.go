//go:build browser

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleSaysWhatIsSo checks that lists, marks and the history agree with the cluster, whatever the user's rights. Its parts share one
// cluster and one browser.
func TestConsoleSaysWhatIsSo(t *testing.T) {
	c := cluster.Start(t, 3)
	mustAPI(t, c, "PUT", "vhosts/shop", "{}")
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	for _, part := range []struct {
		name string
		run  func(scene)
	}{
		{"Shovels", scene.shovelsAreNoClientsAndNoLoops}, {"Hidden", scene.hiddenObjectsAreNotCalledAbsent},
		{"Buttons", scene.buttonsFollowPermissions}, {"Password", scene.ownPasswordIsChanged}, {"Drops", scene.droppingQueueIsMarked},
		{"Sorting", scene.clientsAreFoundAndSortedAsShown}, {"Header", scene.headerSearchIgnoresBlanks}, {"Words", scene.refusalsAreInWords},
		{"Menu", scene.phoneMenuStaysOpen}, {"Undeletion", scene.historyTellsUndeletion}, {"Deleted", scene.deletedIsSearchedAndNarrowed},
		{"Stop", scene.orderlyStopIsNoDeath},
	} {
		t.Run(part.name, func(t *testing.T) {
			b.t = t
			s := scene{b, t, c}
			s.run(`document.querySelector('dialog')?.close(); document.querySelector('.toasts')?.remove()`)
			part.run(s)
			b.clean(part.name)
		})
	}
}

// lists waits until the elements that a selector finds have these texts, in this order.
func (s scene) lists(selector string, texts ...string) {
	s.t.Helper()
	s.wait(fmt.Sprintf("%s are %q", selector, texts),
		`[...document.querySelectorAll(`+quoted(selector)+`)].map((e) => e.textContent).join('|') === `+quoted(strings.Join(texts, "|")))
}

func (s scene) shovelsAreNoClientsAndNoLoops() {
	const loop, refusal = `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"a"}`, "leads from queue 'a' back into it"
	s.open("shovels")
	s.click("Add a shovel")
	s.set("name", "round", "src-queue", "a", "dest-queue", "a")
	s.click("Add")
	s.sees(refusal)
	s.fits("shovel-loop")
	s.click("Cancel")
	s.clean("a refusal", "400")
	file := filepath.Join(s.t.TempDir(), "loop.json")
	definitions := `{"parameters":[{"vhost":"/","component":"shovel","name":"round","value":` + loop + `}]}`
	if err := os.WriteFile(file, []byte(definitions), 0o600); err != nil {
		s.t.Fatal(err)
	}
	for _, r := range []cluster.Result{
		s.c.Tool("rabbitmqctl", 1, "set_parameter", "shovel", "round", loop), s.c.Tool("rabbitmqctl", 1, "import_definitions", file),
		harness.Apply(s.t, s.c, 1, definitions),
	} {
		harness.HasAll(s.t, r.Stdout+r.Stderr, refusal)
	}
	s.has("parameters/shovel", "[]")

	s.put("parameters/shovel/%2F/onward", `{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`)
	defer mustAPI(s.t, s.c, "DELETE", "parameters/shovel/%2F/onward", "")
	s.sees("running")
	clientChannel(s.t, s.c, 2, "only")
	s.open("nodes")
	s.lists("main td:nth-child(6)", "0", "1", "0")
}

func (s scene) droppingQueueIsMarked() {
	s.put("queues/%2F/leaky", `{"arguments":{"x-max-length":2}}`)
	(&estate{Cluster: s.c}).feed(s.t, "", "leaky")
	s.open("queues?name=leaky")
	s.marks(amberMarks, "leaky")
	s.sees("drops unread")
	s.fits("dropping")
	s.open("")
	s.sees("1 queue drops nearly all its messages", "is full and has no consumer")
	s.fits("dropping-overview")
}

func (s scene) clientsAreFoundAndSortedAsShown() {
	for _, name := range []string{"sorted-b", "sorted-c", "sorted-a"} {
		clientChannel(s.t, s.c, 1, name)
	}
	s.open("channels?name=sorted-c")
	s.lists("main td.name small", "sorted-c")
	s.open("connections?name=sorted-")
	s.click("Client")
	s.lists("main td.name a", "sorted-c", "sorted-b", "sorted-a")
	s.click("Columns")
	s.tick("Connected for")
	s.submit("Show them")
	s.click("Connected for") // the longest first
	s.lists("main td.name a", "sorted-b", "sorted-c", "sorted-a")
	s.fits("connections")
}

func (s scene) headerSearchIgnoresBlanks() {
	s.queue("tenants", 2)
	other := amqp.Publishing{Headers: amqp.Table{"tenant": "other"}}
	if err := clientChannel(s.t, s.c, 1, "tenant").Publish("", "tenants", false, false, other); err != nil {
		s.t.Fatal(err)
	}
	becomes(s.t, s.c, "queues/%2F/tenants?columns=messages", `{"messages":3}`, false)
	s.open("queues/%2F/tenants?tab=messages")
	s.set("condition", "header", "text", "tenant = other")
	s.click("Find")
	s.sees("1 message matches.")
}

func (s scene) refusalsAreInWords() {
	s.put("exchanges/%2F/single", `{"type":"fanout"}`)
	mustAPI(s.t, s.c, "POST", "bindings/%2F/e/single/e/amq.direct", "{}")
	s.open("exchanges/%2F/single")
	s.click("Publish")
	s.set("headers", `{"CC":"orders"}`)
	s.refuses("Publish", "The header CC must be a list of routing keys")
	s.click("Delete")
	s.sees("Its 1 binding goes with it")
	s.click("Cancel")

	s.put("vhosts/fleeting", "{}")
	s.open("queues")
	s.click("Declare a queue")
	s.set("name", "late", "vhost", "fleeting")
	mustAPI(s.t, s.c, "DELETE", "vhosts/fleeting", "")
	s.refuses("Declare", "The virtual host does not exist.")
}

func (s scene) phoneMenuStaysOpen() {
	s.open("queues")
	s.look("light", 390)
	defer s.look("light", 1280)
	s.click("Menu")
	s.chooseVHost("shop")
	defer s.chooseVHost("")
	s.sees("There is no queue in the virtual host shop")
	s.wait("the menu is open", `!!document.querySelector('.side.open')`)
	s.click("History")
	s.wait("the menu is closed", `!document.querySelector('.side.open')`)
}

func (s scene) historyTellsUndeletion() {
	s.put("vhosts/twice", "{}")
	s.put("queues/twice/kept", `{"durable":true}`)
	mustAPI(s.t, s.c, "POST", "exchanges/twice/amq.default/publish",
		`{"routing_key":"kept","payload":"","payload_encoding":"string","properties":{"delivery_mode":2}}`)
	mustAPI(s.t, s.c, "DELETE", "vhosts/twice", "")
	mustAPI(s.t, s.c, "POST", "deleted/vhosts/twice", "{}")
	mustAPI(s.t, s.c, "DELETE", "vhosts/twice", "")
	s.open("history")
	s.wait("each step has a line", `/^[^|]*was deleted\.\|[^|]*was undeleted with 1 message by[^|]*\|[^|]*was deleted\.$/.test(
		[...document.querySelectorAll('.events summary')].map((e) => e.textContent).filter((text) => text.includes("'twice'")).join('|'))`)
	s.fits("history")
}

func (s scene) deletedIsSearchedAndNarrowed() {
	s.put("vhosts/again", "{}")
	s.put("queues/again/former", `{"durable":true}`)
	mustAPI(s.t, s.c, "DELETE", "vhosts/again", "")
	s.put("vhosts/again", "{}")
	s.queue("unrelated", 1)
	mustAPI(s.t, s.c, "DELETE", "queues/%2F/unrelated", "")
	s.open("deleted")
	s.sees("unrelated")
	s.set("search", "again")
	s.lacks("unrelated")
	s.clickInRow("again", "Undelete")
	s.refuses("Undelete", "Or choose it in the menu")
	s.run(`location.hash = '#/deleted'; location.reload()`) // the sidebar learns of new virtual hosts only now and then
	s.chooseVHost("again")
	s.sees("Only the deletions in the virtual host again are listed", "former")
	s.fits("deleted-narrowed")
	s.look("light", 390)
	s.sees("kept until")
	s.look("light", 1280)
	s.click("Show all virtual hosts")
	s.sees("unrelated")
}

// orderlyStopIsNoDeath stops a node while no majority can record that, and starts the other nodes before it.
func (s scene) orderlyStopIsNoDeath() {
	s.open("nodes/rabbit2%40localhost")
	s.run(`window.blamed = false; new MutationObserver(() => { blamed ||= document.body.textContent.includes('only while it has a majority'); })
		.observe(document.body, { childList: true, subtree: true, characterData: true })`)
	s.c.Kill(2)
	s.sees("While it is away", "Since ")
	s.fits("absent")
	if s.run(`blamed`) == true {
		s.t.Error("the page doubted a majority that the cluster had")
	}
	s.open("nodes/rabbit3%40localhost")
	s.c.Kill(3)
	s.sees("It does so only while it has a majority")
	s.c.StopNode(1)
	s.c.StartNodes(2, 3)
	becomes(s.t, s.c, "events?kind=node_down", "rabbit1@localhost failed", false)
	s.c.StartNode(1)
	s.open("history")
	s.sees("rabbit1@localhost was stopped.", "rabbit2@localhost died.")
	s.lacks("rabbit1@localhost died")
	s.clean("the node was away", "ERR_", "503")
}
