//go:build ci

package integration

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Whoever reads a node's log hangs, comes back, and goes away.
func TestANodeOutlastsTheReaderOfItsLog(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.StopNode(1)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	node := exec.Command(cluster.Binary(t), "server", "--node", c.Name(1), "--data", c.DataDir(1),
		"--config", filepath.Join(c.DataDir(1), "..", "rabbitmq.conf"), "--cookie-file", filepath.Join(c.Dir, ".cookie"))
	node.Stderr, node.Env = writer, append(os.Environ(), "XDG_RUNTIME_DIR="+c.Dir)
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Process.Kill() }()
	writer.Close()
	connects := func() bool {
		conn, err := amqp.Dial(c.URI(1))
		return err == nil && conn.Close() == nil
	}
	cluster.Eventually(t, harness.Hang, "the node serves", connects)
	for i := range 500 { // a pipe holds the lines of about 240
		if !connects() {
			t.Fatalf("client %d is not served while nobody reads the log", i)
		}
	}
	told := make(chan struct{})
	go func() {
		defer close(told)
		for lines := bufio.NewScanner(reader); lines.Scan() && !strings.Contains(lines.Text(), "lines of the log were dropped"); {
			continue
		}
	}()
	cluster.Eventually(t, harness.Hang, "the log tells of its gap", func() bool {
		select {
		case <-told:
			return true
		default:
			connects()
			return false
		}
	})
	reader.Close()
	for range 2 { // the first client makes the line that finds no reader
		if !connects() {
			t.Fatal("the node has ended with the reader of its log")
		}
	}
	if err := node.Process.Signal(syscall.SIGTERM); err != nil || node.Wait() != nil {
		t.Errorf("the node does not stop in order: %v, %v", err, node.ProcessState)
	}
}

// A pipe that nobody reads stands for a disk that hangs.
func TestANodeOutlastsTheDiskOfItsLog(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.log")
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	disk, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	c := cluster.StartConfigured(t, 1, "log.file = "+file)
	for range 500 {
		harness.OnChannel(t, c.URI(1), func(*amqp.Channel) error { return nil })
	}
	complains := func() bool { return strings.Contains(c.Tool("warren", 1, "doctor").Stdout, "takes no lines") }
	if !complains() {
		t.Error("the doctor does not name the log file")
	}
	if r := c.Tool("rabbitmqctl", 1, "rotate_logs"); !strings.Contains(r.Stderr, "does not answer") {
		t.Errorf("a rotation says: %+v", r)
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(io.Discard, disk) // ends when the pipe is closed
	}()
	cluster.Eventually(t, harness.Hang, "the file takes lines again", func() bool { return !complains() })
	disk.Close()
	<-drained
}
