//go:build browser

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// scene is a cluster of three nodes with the virtual host shop, and a browser on its first node.
type scene struct {
	*browser
	t *testing.T
	c *cluster.Cluster
}

// TestConsoleIsTruthful checks that forms act on what they show, and that pages claim only what has happened. Its parts share one cluster
// and one browser. SCREENSHOTS= names a directory for pictures of the pages.
func TestConsoleIsTruthful(t *testing.T) {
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
		{"ChosenVHost", scene.formsBeginInChosenVHost}, {"Shovel", scene.shovelShowsItsEnds}, {"PolicyForm", scene.policyFormKeepsItsValues},
		{"Creator", scene.creatorMayGoWithoutPermissions}, {"Search", scene.searchAddsConditions},
		{"StaleForms", scene.staleFormsUndoNothing}, {"Definitions", scene.downloadIsFresh}, {"Purge", scene.purgeSaysItsNumber},
		{"Declare", scene.declarationsSayWhatHappened}, {"Publish", scene.publishSaysWhoHasIt}, {"Preview", scene.previewCountsTruly},
		{"Findings", scene.queuesSortByFindings}, {"OddObjects", scene.oddObjectsBreakNoList}, {"Clients", scene.clientsHaveNames},
		{"Bindings", scene.bindingsDifferOnAPhone}, {"Body", scene.largeBodyIsDownloaded}, {"LastAdministrator", scene.lastAdministratorIsWarned},
		{"Undelete", scene.deletionsAreUndone},
		{"QuickSubmit", scene.quickSubmitStopsAtALoss},
		{"Policymaker", scene.policymakerSeesOnlyOwnShovel}, {"Maintenance", scene.maintenanceSaysWhatMoved},
		{"NodeKilled", scene.deadLettersAreWhereThePageSays},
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

func (s scene) run(script string) any {
	s.t.Helper()
	value, err := s.eval(script)
	if err != nil {
		s.t.Fatal(err)
	}
	return value
}

func (s scene) put(path string, body any) { s.t.Helper(); mustAPI(s.t, s.c, "PUT", path, body) }
func (s scene) has(path, want string)     { s.t.Helper(); answers(s.t, s.c, path, want) }

// set fills fields in the given order. Its arguments are pairs of a name and a value.
func (s scene) set(pairs ...string) {
	s.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		s.fill(map[string]string{pairs[i]: pairs[i+1]})
	}
}

func (s scene) tick(name string) {
	s.t.Helper()
	s.wait("there is a switch "+name, fmt.Sprintf(`(box => (box?.click(), !!box))(document.querySelector('[name=%s]'))`, quoted(name)))
}

func (s scene) fieldHas(name, value string) {
	s.t.Helper()
	s.wait(name+" has "+value, fmt.Sprintf(`document.querySelector('dialog [name=%s]')?.value === %s`, quoted(name), quoted(value)))
}

func (s scene) lacks(text string) {
	s.t.Helper()
	s.wait("the page lacks "+quoted(text), `!document.body.innerText.replace(/\s+/g, ' ').includes(`+quoted(text)+`)`)
}

// refuses submits a dialog, reads its refusal, and cancels it.
func (s scene) refuses(action, reason string) {
	s.t.Helper()
	s.click(action)
	s.sees(reason)
	s.click("Cancel")
	s.clean("a refusal", "400", "404", "412")
}

func (s scene) chooseVHost(name string) {
	s.t.Helper()
	s.wait("the sidebar offers "+name, fmt.Sprintf(`(choice => {
		if (!choice) return false;
		choice.value = %s;
		choice.dispatchEvent(new Event('change'));
		return choice.value === %[1]s;
	})(document.querySelector('.side select'))`, quoted(name)))
}

// fits checks that the page and its dialog are no wider than a desk's window or a phone, and keeps pictures of both if asked to.
func (s scene) fits(name string) {
	s.t.Helper()
	for _, width := range []int{360, 1280} {
		s.look("light", width)
		s.still()
		if s.run(`[document.documentElement, ...document.querySelectorAll('dialog')].some((e) => e.scrollWidth > e.clientWidth)`) == true {
			s.t.Errorf("%s is wider than a window of %d pixels", name, width)
		}
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			s.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 1500, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
			s.run(`document.querySelector('dialog footer')?.scrollIntoView()`)
			s.still()
			s.picture(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)), width, 1500)
		}
	}
	s.look("light", 1280)
}

// downloaded clicks a button, and returns the one file that it saves.
func (s scene) downloaded(button string) (content []byte) {
	s.t.Helper()
	dir := s.t.TempDir()
	s.call("Page.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir}, nil)
	s.click(button)
	cluster.Eventually(s.t, browserTimeout, "a file is saved", func() bool {
		files, err := os.ReadDir(dir)
		if err != nil || len(files) != 1 || strings.HasSuffix(files[0].Name(), ".crdownload") {
			return false
		}
		content, err = os.ReadFile(filepath.Join(dir, files[0].Name()))
		return err == nil && len(content) > 0
	})
	return content
}

// queue declares a durable queue in the virtual host /, with messages.
func (s scene) queue(name string, messages int) {
	s.t.Helper()
	s.put("queues/%2F/"+name, `{"durable":true}`)
	if messages > 0 {
		publishMany(s.t, s.c, name, messages)
	}
}

func (s scene) formsBeginInChosenVHost() {
	s.queue("jobs", 5)
	s.put("queues/shop/jobs", `{"durable":true}`)
	s.chooseVHost("shop")
	defer s.chooseVHost("")
	for _, form := range []struct{ screen, button string }{
		{"queues", "Declare a queue"}, {"exchanges", "Declare an exchange"}, {"policies", "Add a policy"}, {"policies", "Add"},
		{"shovels", "Add a shovel"}, {"federation", "Add an upstream"}, {"federation", "Add an upstream set"},
		{"users/guest", "Give access"}, {"users/guest", "Restrict a topic exchange"},
	} {
		s.open(form.screen)
		s.click(form.button)
		s.fieldHas("vhost", "shop")
		s.click("Cancel")
		s.wait("the dialog is closed", `!document.querySelector('dialog')`)
	}
	s.open("policies")
	s.click("Add a policy")
	s.set("name", "short", "pattern", "^jobs$", "max-length", "1")
	s.sees("1 queue in the virtual host shop would have this policy", "set_policy -p shop")
	s.submit("Add")
	s.has("queues/shop/jobs?columns=effective_policy_definition.max-length", `{"max-length":1}`)
	harness.Holds(s.t, s.c, "jobs", 5)
	s.open("nodes/" + s.c.Name(1))
	s.sees("jobs in shop", "a classic queue loses its transient ones")
	s.lacks("are safe")
	s.fits("node")
}

func (s scene) shovelShowsItsEnds() {
	s.open("shovels")
	s.click("Add a shovel")
	s.set("name", "carry", "vhost", "shop", "src-queue", "jobs", "dest-queue", "done")
	s.fieldHas("src-uri-place", "amqp:///shop")
	s.fits("shovel-form")
	s.submit("Add")
	s.sees("running", "jobs this cluster, virtual host shop")
	harness.Holds(s.t, s.c, "jobs", 5)

	secret := "amqp://guest:guest@" + s.c.Address(2) + "/shop"
	s.put("parameters/shovel/shop/foreign", map[string]any{"value": map[string]any{
		"src-uri": "amqp://", "src-queue": "other", "dest-uri": secret, "dest-queue": "done",
	}})
	s.sees("other this cluster, virtual host /")
	s.fits("shovels")
	s.clickInRow("foreign", "Edit")
	s.fieldHas("dest-uri", strings.Replace(secret, ":guest@", ":********@", 1))
	s.fits("shovel-edit")
	s.set("dest-queue", "later")
	s.submit("Change")
	s.has("parameters/shovel/shop/foreign", `"dest-queue":"later","dest-uri":"`+secret+`","src-queue":"other","src-uri":"amqp://"`)
	s.sees("later")
	s.clickInRow("foreign", "Edit")
	s.set("dest-uri", "amqp://guest:********@"+s.c.Address(3))
	s.refuses("Change", "type the password again")
	mustAPI(s.t, s.c, "DELETE", "parameters/shovel/shop/foreign", "")
	mustAPI(s.t, s.c, "DELETE", "parameters/shovel/shop/carry", "")
}

func (s scene) policyFormKeepsItsValues() {
	s.open("policies")
	s.click("Add a policy")
	s.set("name", "manual", "pattern", "^none$", "mode", "all", "sync", "manual")
	for _, mode := range []string{"exactly", "nodes", "", "all", "exactly"} {
		s.set("mode", mode)
		if mode != "" {
			s.fieldHas("sync", "manual")
			s.sees(`"ha-sync-mode":"manual"`)
		}
	}
	s.submit("Add")
	s.has("policies/%2F/manual", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"manual"}`)
}

func (s scene) creatorMayGoWithoutPermissions() {
	s.open("vhosts")
	s.click("Add a virtual host")
	s.set("name", "closed")
	s.tick("permit")
	s.submit("Add")
	s.has("vhosts/closed/permissions", "[]")
}

func (s scene) searchAddsConditions() {
	s.queue("mixed", 0)
	for i := range 12 {
		mustAPI(s.t, s.c, "POST", "exchanges/%2F/amq.default/publish", map[string]any{
			"routing_key": "mixed", "payload": "m", "payload_encoding": "string",
			"properties": map[string]any{"headers": map[string]string{"tenant": fmt.Sprint(i % 2), "kind": fmt.Sprint(i % 3)}},
		})
	}
	s.open("queues/%2F/mixed?tab=messages")
	s.set("condition", "header", "text", "tenant=0")
	s.click("Find")
	s.sees("6 messages match")
	s.set("text", "kind=0")
	s.click("Find")
	s.sees("2 messages match")
	s.run(`window.beforeReload = true`)
	s.call("Page.reload", nil, nil)
	s.wait("the page is reloaded", `!window.beforeReload`)
	s.sees("Header: tenant=0", "Header: kind=0", "2 messages match")
	s.fits("search")
	s.click("Remove")
	s.sees("2 messages would be removed")
	s.submit("Remove")
	harness.Holds(s.t, s.c, "mixed", 10)
}

func (s scene) staleFormsUndoNothing() {
	s.put("users/ada", `{"password":"first","tags":"management"}`)
	s.open("users/ada")
	s.click("Change")
	s.c.Ctl(2, "change_password", "ada", "second")
	s.c.Ctl(2, "set_user_tags", "ada", "management", "monitoring")
	s.tick("tag-policymaker")
	s.submit("Change")
	s.c.Ctl(1, "authenticate_user", "ada", "second")
	s.has("users/ada", `["management","monitoring","policymaker"]`)
	s.click("Change")
	s.set("password", "third")
	s.submit("Change")
	s.c.Ctl(1, "authenticate_user", "ada", "third")
	s.has("users/ada", `["management","monitoring","policymaker"]`)

	for path, field := range map[string]string{"users/ada": "password", "vhosts/closed": "description"} {
		s.open(path)
		s.click("Change")
		s.set(field, "new")
		mustAPI(s.t, s.c, "DELETE", path, "")
		s.refuses("Change", "no longer exists")
		s.has(path, "Not Found")
	}

	s.put("policies/%2F/stale", `{"pattern":"^none$","definition":{"max-length":1}}`)
	s.open("policies")
	s.clickInRow("stale", "Edit")
	s.put("policies/%2F/stale", `{"pattern":"^none$","definition":{"max-length":2}}`)
	s.click("Change")
	s.sees("Somebody has changed it")
	s.has("policies/%2F/stale", `{"max-length":2}`)
	mustAPI(s.t, s.c, "DELETE", "policies/%2F/stale", "")
	s.refuses("Change", "no longer exists")
	s.has("policies/%2F/stale", "Not Found")
}

func (s scene) downloadIsFresh() {
	s.put("users/leaver", `{"password":"secret","tags":""}`)
	s.open("definitions")
	mustAPI(s.t, s.c, "DELETE", "users/leaver", "")
	s.queue("newest", 0)
	if saved := string(s.downloaded("Download definitions")); strings.Contains(saved, "leaver") || !strings.Contains(saved, "newest") {
		s.t.Errorf("the download is outdated:\n%s", saved)
	}
}

func (s scene) purgeSaysItsNumber() {
	s.queue("inbox", 1)
	s.open("queues/%2F/jobs")
	s.open("queues/%2F/inbox?tab=messages")
	s.sees(`"number": 1000`)
	s.click("Publish")
	s.set("payload", "from the page")
	s.submit("Publish")
	s.sees("from the page")

	s.click("Purge")
	s.sees("2 messages at present")
	publishMany(s.t, s.c, "inbox", 20)
	s.sees("22 messages at present")
	s.fits("purge")
	// The request is held back, as by a slow network.
	s.run(`{ const plain = fetch; window.fetch = (...request) => {
		if (request[1].method !== 'DELETE') return plain(...request);
		window.fetch = plain;
		return new Promise((go) => { window.letGo = go; }).then(() => plain(...request));
	}; }`)
	s.click("Purge")
	s.sees("can no longer be cancelled")
	s.submit("Close the dialog")
	s.run(`letGo()`)
	s.sees("22 messages removed from inbox", "There are no messages here")

	s.click("Purge")
	s.run(`history.back()`)
	s.wait("Back closes the dialog", `location.hash.endsWith('/jobs') && !document.querySelector('dialog')`)
}
