//go:build soak

package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// BenchmarkBackup backs up and restores a queue of messages of 1 KiB with a copy on each node, while another queue is busy. It compares
// both with copying and syncing the same bytes. MESSAGES= is how many (five million), NODES= how many nodes (three).
//
//	go test -tags soak -run '^$' -bench Backup -benchtime 1x -timeout 1h ./integration
func BenchmarkBackup(b *testing.B) {
	setting := func(name string, usual int) int {
		if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
			return n
		}
		return usual
	}
	messages, nodes, dir := setting("MESSAGES", 5_000_000), setting("NODES", 3), filepath.Join(b.TempDir(), "warren")
	r := backupBench{b, cluster.Start(b, nodes)}
	r.c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	r.fill(messages)
	idle := r.beside(func() { time.Sleep(3 * time.Second) })
	b.ReportMetric(idle.confirm.Seconds()*1000, "idle-confirm-ms")

	create := r.measure("create", "create "+dir)
	b.ReportMetric(r.copyAndSync(dir, 1).Seconds()/create.Seconds(), "create/copy-speed")
	again, _ := r.backup("create " + dir)
	b.ReportMetric(again.Seconds(), "unchanged-s")

	r.c.Ctl(1, "delete_queue", "backlog")
	copying := r.copyAndSync(dir, nodes)
	restore := r.measure("restore", "restore --queue backlog "+dir)
	b.ReportMetric(copying.Seconds()/restore.Seconds(), "restore/copy-speed")
	if q, err := r.channel().QueueDeclarePassive("backlog", true, false, false, false, nil); err != nil || q.Messages != messages {
		b.Fatalf("%d of %d messages are restored: %v", q.Messages, messages, err)
	}
	b.ReportMetric(r.settle().Seconds(), "restore-settle-s")
	b.ReportMetric(0, "ns/op")
}

type backupBench struct {
	b *testing.B
	c *cluster.Cluster
}

func (r backupBench) channel() *amqp.Channel {
	conn, err := amqp.Dial(r.c.URI(1))
	must.Succeed(r.b, err)
	r.b.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must.Succeed(r.b, err)
	must.Succeed(r.b, ch.Confirm(false))
	return ch
}

func (r backupBench) fill(messages int) {
	_, err := r.channel().QueueDeclare("backlog", true, false, false, false, nil)
	must.Succeed(r.b, err)
	must.Succeed(r.b, harness.FillFast(r.b.Context(), r.c.URI(1), "backlog", 1024, messages))
	r.settle()
}

// settle waits until the nodes have moved the backlog from their journals to packs, and returns how long that took.
func (r backupBench) settle() time.Duration {
	began := time.Now()
	for node := 1; node <= r.c.Nodes; node++ {
		cluster.Eventually(r.b, time.Hour, "the journal is short", func() bool {
			files, err := filepath.Glob(filepath.Join(r.c.DataDir(node), "queues", "journal", "*.journal"))
			must.Succeed(r.b, err)
			return len(files) > 0 && len(files) <= 6
		})
	}
	return time.Since(began)
}

// backup runs warren backup, and returns how long it took and its peak of memory in bytes.
func (r backupBench) backup(args string) (time.Duration, int64) {
	short := r.c.Shell("exec bin/warren backup " + args + " -n " + r.c.Name(1))
	cmd := exec.CommandContext(r.b.Context(), short.Path, short.Args[1:]...) // without the time limit of Shell
	cmd.Env = short.Env
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		r.b.Fatalf("warren backup %s: %v\n%s", args, err, out)
	}
	return time.Since(began), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10
}

func (r backupBench) measure(name, args string) (took time.Duration) {
	var tool int64
	load := r.beside(func() { took, tool = r.backup(args) })
	r.b.ReportMetric(took.Seconds(), name+"-s")
	r.b.ReportMetric(float64(tool)/1e6, name+"-tool-MB")
	r.b.ReportMetric(float64(load.memory)/1e6, name+"-node-extra-MB")
	r.b.ReportMetric(load.confirm.Seconds()*1000, name+"-confirm-ms")
	return took
}

// bystanders is what others have felt: the longest wait for a confirm, and the most that a node's memory has grown.
type bystanders struct {
	confirm time.Duration
	memory  int
}

// beside runs do while a queue gets a message every millisecond or so.
func (r backupBench) beside(do func()) (felt bystanders) {
	ch := r.channel()
	_, err := ch.QueueDeclare("busy", true, false, false, false, nil)
	must.Succeed(r.b, err)
	consumer := r.channel()
	in, err := consumer.Consume("busy", "", true, false, false, false, nil)
	must.Succeed(r.b, err)
	var before []int
	for node := 1; node <= r.c.Nodes; node++ {
		before = append(before, r.c.ResidentMemory(node))
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-in:
			case <-ctx.Done():
			}
		}
	})
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			sent := time.Now()
			d, err := ch.PublishWithDeferredConfirm("", "busy", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 1024)})
			if err != nil || !d.Wait() {
				r.b.Errorf("the busy queue has refused a message: %v", err)
				return
			}
			took := time.Since(sent)
			felt.confirm = max(felt.confirm, took)
			if took > 50*time.Millisecond {
				r.b.Logf("a confirm took %v at %s", took.Round(time.Millisecond), sent.Format("15:04:05.000"))
			}
		}
	})
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			for i, was := range before {
				felt.memory = max(felt.memory, r.c.ResidentMemory(i+1)-was)
			}
		}
	})
	do()
	stop()
	running.Wait()
	must.Succeed(r.b, errors.Join(ch.Close(), consumer.Close()))
	return felt
}

// awaitCalm returns when the disk has finished what the yardstick gave it to do: its files are freed long after their removal.
func (r backupBench) awaitCalm() {
	syscall.Sync()
	f, err := os.Create(filepath.Join(r.b.TempDir(), "probe"))
	must.Succeed(r.b, err)
	defer f.Close()
	calmSince := time.Now()
	cluster.Eventually(r.b, 5*time.Minute, "the disk is calm", func() bool {
		began := time.Now()
		_, err := f.WriteAt([]byte{1}, 0)
		must.Succeed(r.b, errors.Join(err, f.Sync()))
		if time.Since(began) > 20*time.Millisecond {
			calmSince = time.Now()
		}
		return time.Since(calmSince) > 5*time.Second
	})
}

// copyAndSync copies the data files of a backup so many times, with read, write and a sync of each file, and returns how long it took.
func (r backupBench) copyAndSync(dir string, copies int) time.Duration {
	files, err := filepath.Glob(filepath.Join(dir, "data", "*"))
	must.Succeed(r.b, err)
	to, buffer := r.b.TempDir(), make([]byte, 1<<20)
	began := time.Now()
	for i := range copies * len(files) {
		in, err := os.Open(files[i/copies])
		must.Succeed(r.b, err)
		out, err := os.Create(filepath.Join(to, fmt.Sprint(i)))
		must.Succeed(r.b, err)
		_, err = io.CopyBuffer(struct{ io.Writer }{out}, struct{ io.Reader }{in}, buffer) // not by the file system, which might share blocks
		must.Succeed(r.b, errors.Join(err, out.Sync(), out.Close(), in.Close()))
	}
	took := time.Since(began)
	must.Succeed(r.b, os.RemoveAll(to))
	r.awaitCalm()
	return took
}
