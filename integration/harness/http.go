package harness

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// EndpointsOf reads the methods and paths from the page that a node serves about its API.
func EndpointsOf(t *testing.T, c *cluster.Cluster) (all []string) {
	t.Helper()
	_, page := HTTPAPI(t, c, 1, "GET", "index.html", "")
	for _, m := range regexp.MustCompile(`<code>/api/([^<]*)</code></td><td>([A-Z]+)<`).FindAllStringSubmatch(page, -1) {
		all = append(all, m[2]+" "+m[1])
	}
	if len(all) < 100 {
		t.Fatalf("the page lists %d methods", len(all))
	}
	return all
}

// Fetch returns the status and the body of an address, which may have a user and a password in it.
func Fetch(t *testing.T, client *http.Client, address string) string {
	t.Helper()
	answer, err := client.Get(address)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatalf("read %s: %v", address, err)
	}
	return fmt.Sprintf("%d %s", answer.StatusCode, text)
}

// HTTPAPI sends a request to node i's HTTP API as guest and returns the status and the body.
func HTTPAPI(t testing.TB, c *cluster.Cluster, i int, verb, path, body string) (int, string) {
	t.Helper()
	return HTTPAPIAs(t, c, i, "guest", "guest", verb, path, body)
}

// HTTPAPIAs is HTTPAPI for any user.
func HTTPAPIAs(t testing.TB, c *cluster.Cluster, i int, user, password, verb, path, body string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), verb, c.HTTPAddress(i)+"/api/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth(user, password)
	client := http.Client{Timeout: time.Minute}
	answer, err := client.Do(r)
	if err != nil {
		t.Fatalf("%s %s: %v", verb, path, err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", verb, path, err)
	}
	return answer.StatusCode, string(text)
}

// GetJSON asks the HTTP API; false if it does not answer so.
func GetJSON(t *testing.T, url string, v any) bool {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK && json.NewDecoder(answer.Body).Decode(v) == nil
}
