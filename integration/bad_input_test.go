//go:build ci

package integration

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

var updateBadInput = flag.Bool("update-bad-input", false, "write the answers of testdata/bad-input.txt")

// refusesBadInput: each endpoint answers bad input as testdata/bad-input.txt says, never with a status of 500 and above. It fails if an
// endpoint is missing there.
func refusesBadInput(t *testing.T, c *cluster.Cluster) {
	const file = "testdata/bad-input.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/here", `{"durable":true}`)
	defer harness.HTTPAPI(t, c, 1, "DELETE", "queues/%2F/here", "")
	tried := map[string]bool{}
	var now strings.Builder
	endpoint := ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			endpoint = heading
		}
		if strings.HasPrefix(line, "\t") {
			continue // an answer
		}
		now.WriteString(line + "\n")
		if strings.HasPrefix(line, "#") || line == "" {
			continue
		}
		verb, path, _ := strings.Cut(line, " ")
		path, body, _ := strings.Cut(path, " ")
		status, answer := harness.HTTPAPI(t, c, 1, verb, path, body)
		asRabbitMQ := strings.HasPrefix(path, "health") || strings.HasPrefix(path, "queues/quorum") // which refuses with 503 there
		if status < 400 || status >= 500 && !asRabbitMQ {
			t.Errorf("%s %s: status %d %s", verb, path, status, answer)
		}
		fmt.Fprintf(&now, "\t%d %s\n", status, reasonIn(answer))
		tried[endpoint] = true
	}
	for _, e := range harness.EndpointsOf(t, c) {
		if !tried[e] {
			t.Errorf("%s has no bad input for %s", file, e)
		}
	}
	if *updateBadInput {
		if err := os.WriteFile(file, []byte(now.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if now.String() != string(text) {
		t.Errorf("answers to bad input differ from %s: %s", file, firstDifference(string(text), now.String()))
	}
}

// listLength depends on what else is in the cluster.
var listLength = regexp.MustCompile(`len: \d+`)

// reasonIn is the reason in an answer, in one line.
func reasonIn(answer string) string {
	var said struct{ Reason any }
	if json.Unmarshal([]byte(answer), &said) != nil || said.Reason == nil {
		return "-"
	}
	line := strings.ReplaceAll(strings.TrimSpace(fmt.Sprint(said.Reason)), "\n", " ")
	return listLength.ReplaceAllString(line, "len: N")
}

// firstDifference is the first line that differs.
func firstDifference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range min(len(w), len(g)) {
		if w[i] != g[i] {
			return fmt.Sprintf("line %d: %q, want %q", i+1, g[i], w[i])
		}
	}
	return fmt.Sprintf("%d lines, want %d", len(g), len(w))
}
