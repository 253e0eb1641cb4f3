//go:build browser

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestSTOMPFromABrowser runs the page of docs/applications/stomp.md with stomp.js.
func TestSTOMPFromABrowser(t *testing.T) {
	dir, port := installPackage(t, "@stomp/stompjs", "7.2.1"), harness.FreePort(t)
	script := harness.STOMPExample(t, 3, port)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stomp.js" {
			http.ServeFile(w, r, filepath.Join(dir, "bundles/stomp.umd.js"))
			return
		}
		fmt.Fprintf(w, `<!doctype html><body><script src="/stomp.js"></script><script>%s</script>`, script)
	}))
	defer site.Close()
	cluster.StartConfigured(t, 1, strings.Replace(harness.STOMPExample(t, 2, port), "https://shop.example.com", site.URL, 1))
	b := startBrowser(t, site.URL)
	b.call("Page.navigate", map[string]any{"url": site.URL}, nil)
	b.wait("the message comes back", `document.body.textContent === 'hello'`)
}
