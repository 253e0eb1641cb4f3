package harness

import (
	"strings"
	"testing"

	"warren/ctl/command"
	"warren/integration/cluster"
)

// Apply runs "warren apply" as the user guest against a node, with the text of a file as its standard input.
func Apply(t testing.TB, c *cluster.Cluster, node int, file string, options ...string) cluster.Result {
	var stdout, stderr strings.Builder
	variables := map[string]string{"WARREN_URL": c.HTTPAddress(node), "WARREN_USER": "guest", "WARREN_PASSWORD": "guest"}
	env := command.Env{Stdin: strings.NewReader(file), Stdout: &stdout, Stderr: &stderr, Getenv: func(name string) string { return variables[name] }}
	status := command.Main(t.Context(), append([]string{"warren", "apply", "-"}, options...), env, nil)
	return cluster.Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: status}
}

// ApplyEndsWith is Apply for a run that must end with the given exit status. It returns both output streams together.
func ApplyEndsWith(t testing.TB, status int, c *cluster.Cluster, node int, file string, options ...string) string {
	t.Helper()
	r := Apply(t, c, node, file, options...)
	if r.Code != status {
		t.Fatalf("warren apply %q ends with %d, want %d:\n%.4000s%s", options, r.Code, status, r.Stdout, r.Stderr)
	}
	return r.Stdout + r.Stderr
}
