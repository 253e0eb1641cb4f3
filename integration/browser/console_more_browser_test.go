//go:build browser

package browser

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleOfNewCluster looks at screens that have nothing to show, declares the first queue with the keyboard alone, and is signed out
// when the time is up.
func TestConsoleOfNewCluster(t *testing.T) {
	c := cluster.StartConfigured(t, 3, "management.login_session_timeout = 60")
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.signIn("guest", "guest")
	b.showsWell("empty", []string{"", "copies", "synchronisations", "history", "nodes/rabbit2%40localhost", "queues", "connections", "channels", "policies"})

	b.open("queues")
	b.tabTo("Declare a queue")
	b.press(keyEnter)
	b.wait("the first field has the focus", `document.activeElement.name === 'name'`)
	b.namesControls("the form of a new queue")
	b.call("Input.insertText", map[string]any{"text": "typed"}, nil)
	b.press(keyEnter)
	becomes(t, c, "queues?columns=name", "typed", false)
	b.clean("the keyboard")

	b.wait("an hour has passed", `(now => (Date.now = () => now() + 3600e3, true))(Date.now)`)
	b.wait("the user is signed out", `!!document.querySelector('.sign-in') && sessionStorage.length === 0`)
}

// manyQueueScreens are lists of the queues of consoleWithManyQueues, each with its first row.
var manyQueueScreens = map[string]string{
	"queues": "q00000", "queues?page=70": "q06900", "queues?name=4321": "q04321", "queues?sort=messages_ready&down=true": "q07000",
}

// consoleWithManyQueues is signed in to a cluster with 10,000 mirrored queues and a node down.
func consoleWithManyQueues(t testing.TB) *browser {
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "all", "^", `{"ha-mode":"all"}`)
	harness.DeclareManyQueues(t, c)
	publishMany(t, c, "q07000", 5)
	c.Kill(3)
	becomes(t, c, "queues?columns=node", c.Name(3), true)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	return b
}

// loadList loads the page anew, and returns how long it took to show a list's first row.
func (b *browser) loadList(screen, first string) time.Duration {
	b.call("Page.navigate", map[string]any{"url": "about:blank"}, nil)
	b.wait("the page is gone", `!document.querySelector('main')`)
	began := time.Now()
	b.call("Page.navigate", map[string]any{"url": b.home + "#/" + screen}, nil)
	b.wait("the first row is "+first, `document.querySelector('main tbody a')?.innerText === `+quoted(first))
	return time.Since(began).Round(time.Millisecond)
}

func TestConsoleWithManyQueues(t *testing.T) {
	b := consoleWithManyQueues(t)
	for screen, first := range manyQueueScreens {
		b.loadList(screen, first)
	}
	b.showsWell("many", []string{"", "queues", "copies"})
}

// BenchmarkConsoleWithManyQueues fails unless each list shows its rows within a second. Nothing else should run.
func BenchmarkConsoleWithManyQueues(t *testing.B) {
	b := consoleWithManyQueues(t)
	for screen, first := range manyQueueScreens {
		took := make([]time.Duration, 5)
		for i := range took {
			took[i] = b.loadList(screen, first)
		}
		slices.Sort(took)
		t.Logf("%s: %v", screen, took)
		if took[len(took)/2] > time.Second {
			t.Errorf("%s takes longer than a second", screen)
		}
	}
}

// consoleChangesTopology declares and deletes an exchange, and has it back by a download and an import of the definitions.
func consoleChangesTopology(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	b.open("exchanges")
	b.click("Declare an exchange")
	b.fill(map[string]string{"name": "news", "type": "fanout"})
	b.click("Declare")
	b.sees("The exchange is declared")
	b.open("exchanges/%2F/news")
	b.click("Bind a queue or exchange")
	b.fill(map[string]string{"destination": "thumbnails"})
	b.click("Bind")
	b.sees("The binding is there")

	dir := t.TempDir()
	b.call("Page.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir}, nil)
	b.open("definitions")
	b.click("Download definitions")
	file := filepath.Join(dir, "definitions.json")
	cluster.Eventually(t, browserTimeout, "the download has the exchange", func() bool {
		text, err := os.ReadFile(file)
		return err == nil && strings.Contains(string(text), `"news"`)
	})

	b.open("exchanges/%2F/news")
	b.click("Delete")
	b.submitAccepting("Delete", "the bindings of queue 'thumbnails'")
	b.sees("news is deleted")
	becomes(t, c, "exchanges/%2F/news", "Not Found", false)

	b.open("definitions")
	b.sees("Download definitions")
	var field struct{ Result struct{ ObjectID string } }
	b.call("Runtime.evaluate", map[string]any{"expression": `document.querySelector('[type=file]')`}, &field)
	b.call("DOM.setFileInputFiles", map[string]any{"objectId": field.Result.ObjectID, "files": []string{file}}, nil)
	b.sees("2 to add", "+ exchange news")
	b.click("Import")
	b.sees("The definitions are imported")
	becomes(t, c, "exchanges/%2F/news/bindings/source", "thumbnails", false)
	b.clean("exchanges and definitions")
}

// consoleCancelsSync begins a synchronisation that would take minutes, and cancels it.
func consoleCancelsSync(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/archive", `{"durable":true}`)
	defer harness.HTTPAPI(t, c, 1, "DELETE", "queues/%2F/archive", "")
	harness.PublishBodies(t, c, 1, "archive", 1, 3000, 10_000)
	c.Ctl(1, "set_sync_throughput", "100000")
	defer c.Ctl(1, "set_sync_throughput", "none")
	c.Ctl(1, "set_policy", "archive", "^archive", `{"ha-mode":"all","ha-sync-mode":"manual"}`)
	b.open("synchronisations")
	b.wait("the queue can be synchronised", `[...document.querySelectorAll('main tbody tr')]
		.find((row) => row.innerText.includes('archive')).querySelector('button').click() ?? true`)
	b.sees("1 being synchronised")
	becomes(t, c, "queues/%2F/archive?columns=state", "syncing", false)
	b.click("Cancel")
	b.sees("0 being synchronised")
	becomes(t, c, "queues/%2F/archive?columns=state", "running", false)
	b.clean("a synchronisation")
}
