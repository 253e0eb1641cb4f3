package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"warren/ctl/command"
	"warren/integration/cluster"
	"warren/integration/compare/transcript"
	"warren/integration/repository"
)

// status is what cluster_status says, in JSON.
type status struct {
	Leader      string            `json:"metadata_leader"`
	Voters      []string          `json:"metadata_voters"`
	Disk        []string          `json:"disk_nodes"`
	Witnesses   []string          `json:"witness_nodes"`
	Running     []string          `json:"running_nodes"`
	Maintenance map[string]string `json:"maintenance_status"`
	Paused      string            `json:"paused"`
}

func StatusOf(c *cluster.Cluster, i int) (s status) {
	r := c.Tool("rabbitmqctl", i, "cluster_status", "--formatter", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &s); err != nil {
		return status{}
	}
	return s
}

// AllAgree waits until each of the nodes lists exactly them as running, and the same leader.
func AllAgree(t *testing.T, c *cluster.Cluster, nodes ...int) {
	t.Helper()
	var want []string
	for _, i := range nodes {
		want = append(want, c.Name(i))
	}
	slices.Sort(want)
	cluster.Eventually(t, Hang, fmt.Sprintf("all of %v agree that they are the running nodes", want), func() bool {
		first := StatusOf(c, nodes[0])
		for _, i := range nodes {
			s := StatusOf(c, i)
			if !slices.Equal(s.Running, want) || s.Leader == "" || s.Leader != first.Leader || s.Paused != "" {
				return false
			}
		}
		return true
	})
}

// RefusedWith runs a command that must fail, and checks its exit status and a part of its output.
func RefusedWith(t *testing.T, r cluster.Result, code int, text string) {
	t.Helper()
	if r.Code != code || !strings.Contains(r.Stdout+r.Stderr, text) {
		t.Errorf("exit %d, want %d with %q:\n%s%s", r.Code, code, text, r.Stdout, r.Stderr)
	}
}

// Session reads the commands below a heading of a page, each with the output that the page shows ("": not shown).
func Session(t *testing.T, page, heading string) (commands, outputs []string) {
	t.Helper()
	b, err := os.ReadFile(repository.Path(t, page))
	if err != nil {
		t.Fatal(err)
	}
	_, text, found := strings.Cut(string(b), "\n"+heading+"\n")
	_, text, block := strings.Cut(text, "```\n")
	text, _, closed := strings.Cut(text, "```")
	if !found || !block || !closed {
		t.Fatalf("%s has no session below %q", page, heading)
	}
	for _, line := range strings.Split(strings.TrimSpace(text), "\n") {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			command, _, _ = strings.Cut(command, "  #")
			commands, outputs = append(commands, strings.TrimSpace(command)), append(outputs, "")
			continue
		}
		outputs[len(outputs)-1] += line + "\n"
	}
	return commands, outputs
}

func InProcess(t testing.TB, c *cluster.Cluster, node, line, stdin string) cluster.Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	env := command.SystemEnv()
	env.Stdin, env.Stdout, env.Stderr = strings.NewReader(stdin), &stdout, &stderr
	env.Getenv = func(key string) string { return map[string]string{"RABBITMQ_NODENAME": node}[key] }
	env.Dial = command.Dialer{Registry: c.Registry()}.Dial
	status := command.Main(t.Context(), transcript.Words(line), env, nil)
	return cluster.Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: status}
}
