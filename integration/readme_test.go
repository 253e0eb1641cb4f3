package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestFirstSessionOfTheReadme runs what README.md and docs/start/first-steps.md tell a newcomer to type, on a cluster at other ports.
func TestFirstSessionOfTheReadme(t *testing.T) {
	c := cluster.Start(t, 3)
	commands, outputs := harness.Session(t, "README.md", "## Try it")
	more, shown := harness.Session(t, "docs/start/first-steps.md", "## A first session")
	commands, outputs = append(commands, more...), append(outputs, shown...)
	for i, command := range commands {
		switch {
		case strings.Contains(command, " client ") && !strings.Contains(command, "--uri"):
			command += " --uri " + c.URI(1)
		case strings.Contains(command, "warren cluster "):
			command += " --dir " + c.Dir
		}
		command = strings.ReplaceAll(command, "amqp://guest:guest@127.0.0.1:5673/", c.URI(2))
		if strings.Contains(command, "publish orders") || strings.Contains(command, "synchronised_") {
			harness.MirrorsListed(t, c, 2, "orders", 2)
		}
		out, err := c.Shell(command).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
		if outputs[i] != "" && string(out) != outputs[i] {
			t.Errorf("%s printed\n%s, the page says\n%s", command, out, outputs[i])
		}
	}
}
