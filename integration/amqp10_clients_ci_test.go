//go:build ci

package integration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAMQP10Page runs the examples of docs/applications/amqp10.md with Debian's Qpid Proton.
func TestAMQP10Page(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/applications/amqp10.md")
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 2)
	text := strings.NewReplacer("127.0.0.1:5672", c.Address(1), "rabbitmqctl ", "bin/rabbitmqctl -n "+c.Name(1)+" ",
		"rabbitmqadmin ", "bin/rabbitmqadmin --port "+strings.Split(c.HTTPAddress(1), ":")[2]+" ").Replace(string(page))
	blocks := regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(text, -1)
	if out, err := c.Shell("set -e\n" + blocks[0][1]).CombinedOutput(); err != nil || len(blocks) != 3 { // the third is a fragment of Java
		t.Fatalf("the first of %d blocks: %v:\n%s", len(blocks), err, out)
	}
	harness.AwaitCopiesAt(t, c, 1, "orders", "it has a mirror", harness.InSync(1))
	ctx, cancel := context.WithTimeout(t.Context(), harness.Hang)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "/usr/bin/python3", "-c", blocks[1][1]).CombinedOutput(); string(out) != "first order\n" {
		t.Fatalf("%v:\n%s", err, out)
	}
	cluster.Eventually(t, harness.Hang, "the message is accepted", func() bool {
		return slices.Equal(harness.QueueColumns(c, 1, "orders", "messages", "policy"), []string{"0", "ha-orders"})
	})
}

// TestAMQP10ClientsSurviveAKilledMaster: the links of Qpid Proton and rhea stay attached, and get each message once.
func TestAMQP10ClientsSurviveAKilledMaster(t *testing.T) {
	t.Parallel()
	modules := t.TempDir()
	install := exec.CommandContext(t.Context(), "npm", "install", "--prefix", modules, "--prefer-offline", "--ignore-scripts", "--no-audit", "rhea@3.0.4")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install rhea: %v\n%s", err, out)
	}
	for script, interpreter := range map[string]string{"with_proton.py": "/usr/bin/python3", "with_rhea.mjs": "node"} {
		t.Run(script, func(t *testing.T) {
			c := cluster.Start(t, 3)
			c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
			_, ch := harness.ChannelTo(t, c.URI(1))
			if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
				t.Fatal(err)
			}
			cluster.Eventually(t, harness.Hang, "the queue has three copies", func() bool {
				return slices.Equal(harness.QueueColumns(c, 1, "q", "synchronised_copies"), []string{"3"})
			})
			ctx, cancel := context.WithTimeout(t.Context(), harness.Hang)
			defer cancel()
			client := exec.CommandContext(ctx, interpreter, "testdata/amqp10/"+script, c.Address(2), "q", "400")
			client.Env, client.Stderr = append(os.Environ(), "NODE_PATH="+modules+"/node_modules"), t.Output()
			input, inErr := client.StdinPipe()
			output, outErr := client.StdoutPipe()
			if err := harness.FirstOf(inErr, outErr, client.Start()); err != nil {
				t.Fatal(err)
			}
			_, outErr = fmt.Fscanf(output, "half\n")
			c.Signal(masterOf(t, c, 1, "q"), syscall.SIGKILL)
			_, inErr = fmt.Fprintln(input)
			if err := harness.FirstOf(outErr, inErr, input.Close(), client.Wait()); err != nil {
				t.Fatal(err)
			}
			cluster.Eventually(t, harness.Hang, "all messages are accepted", func() bool {
				return slices.Equal(harness.QueueColumns(c, 2, "q", "messages"), []string{"0"})
			})
		})
	}
}
