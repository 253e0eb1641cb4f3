//go:build ci

package integration

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

const examplesDir = "../docs/applications/examples/"

// TestExamplesSurviveAFailover kills the node that has the queue's master and both programs' connections.
func TestExamplesSurviveAFailover(t *testing.T) {
	t.Parallel()
	t.Run("Go", func(t *testing.T) {
		dir := t.TempDir()
		if out, err := exec.Command("go", "build", "-o", dir, examplesDir+"...").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		failOverExamples(t, func(name string) []string { return []string{filepath.Join(dir, name)} })
	})
	t.Run("Python", func(t *testing.T) {
		// Debian's Python has pika.
		failOverExamples(t, func(name string) []string { return []string{"/usr/bin/python3", examplesDir + name + ".py"} })
	})
}

func failOverExamples(t *testing.T, command func(name string) []string) {
	const lines = 400
	c := cluster.Start(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Hang)
	defer cancel()
	program := func(name string) *exec.Cmd {
		words := slices.Concat(command(name), []string{c.URI(1), c.URI(2), c.URI(3)})
		cmd := exec.CommandContext(ctx, words[0], words[1:]...)
		cmd.Stderr = t.Output()
		t.Cleanup(func() { _ = cmd.Wait() }) // it has ended, or is killed
		return cmd
	}
	publisher, consumer := program("publisher"), program("consumer")
	input, inErr := publisher.StdinPipe()
	output, outErr := consumer.StdoutPipe()
	if err := harness.FirstOf(inErr, outErr, publisher.Start(), consumer.Start()); err != nil {
		t.Fatal(err)
	}
	send := func(from, to int) {
		for n := from; n <= to; n++ {
			if _, err := fmt.Fprintln(input, n); err != nil {
				t.Fatal(err)
			}
		}
	}
	ids, printed := map[string]string{}, bufio.NewScanner(output)
	await := func(last int) {
		for n := 1; n <= last; n++ {
			for ids[strconv.Itoa(n)] == "" {
				if !printed.Scan() {
					t.Fatalf("line %d has not arrived", n)
				}
				id, body, _ := strings.Cut(printed.Text(), " ")
				if ids[body] != "" && ids[body] != id {
					t.Errorf("line %s came again with another id", body)
				}
				ids[body] = id
			}
		}
	}

	replicated := func() bool {
		return slices.Equal(harness.QueueColumns(c, 1, "tasks", "synchronised_copies"), []string{"3"})
	}
	cluster.Eventually(t, harness.Hang, "the queue has three copies", replicated)
	if master := masterOf(t, c, 1, "tasks"); master != 1 {
		t.Fatalf("the master is on node %d", master)
	}
	send(1, lines/2)
	await(10)
	c.Signal(1, syscall.SIGKILL)
	send(lines/2+1, lines)
	await(lines)
	if err := harness.FirstOf(input.Close(), publisher.Wait()); err != nil {
		t.Errorf("the publisher: %v", err)
	}
}
