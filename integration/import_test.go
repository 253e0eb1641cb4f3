package integration

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// TestImportOfAFile: whichever way a file comes to a node, it is told of every fault at once, and nothing of it is imported; or all.
func TestImportOfAFile(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	write := func(text string) string {
		name := filepath.Join(t.TempDir(), "definitions.json")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	post := func(path, text string) (int, string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.HTTPAddress(1)+"/api/"+path, strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("guest", "guest")
		answer, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode, string(body)
	}
	queues := func() string { return c.Ctl(1, "-s", "list_queues", "name") }

	faulty := `{"queues":[{"name":"one","vhost":"/","durable":true},{"name":"bad","vhost":"/","arguments":{"x-max-priority":1000}}],
		"exchanges":[{"name":"x","vhost":"/","type":"x-unheard-of"}]}`
	for _, flag := range []string{"--dry-run", "--no-skip-if-unchanged"} {
		r := c.Tool("rabbitmqctl", 1, "import_definitions", flag, write(faulty))
		if all := r.Stdout + r.Stderr; r.Code != 69 || strings.Count(all, "refused: ") != 2 || strings.Contains(all, "Successfully") || queues() != "" {
			t.Errorf("%s: status %d\n%s", flag, r.Code, all)
		}
	}
	if status, body := post("definitions", faulty); status != http.StatusBadRequest || !strings.Contains(body, "unknown exchange type 'x-unheard-of'") || queues() != "" {
		t.Errorf("%d %s", status, body)
	}
	if r := c.Tool("rabbitmqctl", 1, "import_definitions", "--skip-unsupported", write(faulty)); r.Code != 0 || queues() != "one\n" {
		t.Errorf("skipping: %+v", r)
	}
	var report struct{ Created, Refused int }
	status, body := post("definitions/%2F?dry_run=true", `{"queues":[{"name":"two","durable":true}]}`)
	if err := json.Unmarshal([]byte(body), &report); err != nil || status != http.StatusOK || report.Created != 1 || queues() != "one\n" {
		t.Errorf("%d %s", status, body)
	}
	if status, body := post("definitions/%2F", `{"queues":[{"name":"two","durable":true}]}`); status != http.StatusNoContent || queues() != "one\ntwo\n" {
		t.Errorf("%d %s", status, body)
	}
	r := c.Tool("rabbitmqctl", 1, "import_definitions", write(`{"queues":[{"name":"three","vhost":"/","durable":true}]}`))
	if want := "Successfully started definition import. This process is asynchronous and can take some time.\n"; r.Code != 0 || r.Stderr != "1 created\n" || !strings.HasSuffix(r.Stdout, want) {
		t.Errorf("%+v", r)
	}
}
