package compare

import (
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/compare/transcript"
	"warren/integration/harness"
)

// TestRecordedSessions replays sessions of RabbitMQ's tools against a live cluster: each command finds what those before it
// left, as when it was recorded.
func TestRecordedSessions(t *testing.T) {
	files, err := filepath.Glob("testdata/recorded/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no sessions: %v", err)
	}
	c := cluster.Start(t, 3)
	for _, file := range files {
		session, err := transcript.Read(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range session {
			replay(t, c, want)
		}
	}
}

// replay runs one command line in this process, as an operator whose environment names the node.
func replay(t *testing.T, c *cluster.Cluster, want transcript.Command) {
	t.Helper()
	got := harness.InProcess(t, c, strings.Replace(want.Node, "rmq", "rabbit", 1)+"@localhost", want.Text, want.Stdin)
	normal := func(text string) string { return transcript.Normal(want.Text, text) }
	out, errOut := normal(got.Stdout), normal(got.Stderr)
	same := out == normal(want.Stdout) && errOut == normal(want.Stderr) && got.Code == want.Status
	switch {
	case same && want.Differs != "":
		t.Errorf("%s:%d: %s: no longer differs (%s)", want.File, want.Line, want.Text, want.Differs)
	case !same && want.Differs == "":
		t.Errorf("%s:%d: %s\n--- got stdout\n%s--- want stdout\n%s--- got stderr\n%s--- want stderr\n%s--- got exit %d, want %d",
			want.File, want.Line, want.Text, out, normal(want.Stdout), errOut, normal(want.Stderr), got.Code, want.Status)
	}
}
