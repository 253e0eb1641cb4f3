package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info"
	"warren/dataplane/stream"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// traceable is a body that can be found on a disk.
func traceable(i int) string { return fmt.Sprintf("<message %d>", i) }

// storeOnDisk publishes traceable messages, and restarts all nodes so that no body is left in memory.
func storeOnDisk(n []*member, c *client, queue string, messages int) {
	c.t.Helper()
	for i := range messages - 1 {
		c.send(queue, traceable(i))
	}
	c.publish(queue, traceable(messages-1))
	stopAll(n...)
	startAll(n...)
	n[0].awaitMirrors(queue, len(n)-1)
}

// rot flips a bit wherever the node's disk has a traceable message.
func (m *member) rot(message int) {
	m.t.Helper()
	found := false
	for paths := []string{"/data/queues"}; len(paths) > 0; paths = paths[1:] {
		names, _ := m.disk.ReadDir(paths[0]) // a file has none
		for _, name := range names {
			paths = append(paths, paths[0]+"/"+name)
		}
		content, _ := vfs.ReadFile(m.disk, paths[0]) // a directory has none
		if at := bytes.Index(content, []byte(traceable(message))); at >= 0 {
			must.Succeed(m.t, m.disk.FlipBit(paths[0], int64(at), 0))
			found = true
		}
	}
	if !found {
		m.t.Fatalf("message %d is not on the disk of %s", message, m.name)
	}
}

// byRole sorts the nodes so that the queue's master is the first.
func byRole(n []*member, queue string) []*member {
	master := n[0].queue(queue).Master
	i := slices.IndexFunc(n, func(m *member) bool { return m.config.Node == master })
	return slices.Concat(n[i:], n[:i])
}

func (m *member) figuresOf(queue string) (f info.Figures) {
	m.t.Helper()
	until(m.t, "the master of "+queue+" tells its figures", func() bool {
		_, err := m.Masters.Figures(m.t.Context(), []*state.Queue{m.queue(queue)}, func(_ *state.Queue, of info.Figures) error {
			f = of
			return nil
		})
		return err == nil && f.Known
	})
	return f
}

func TestPeekGetsPastDamage(t *testing.T) {
	for nodes, want := range map[int]string{3: "012", 1: "02"} {
		inCluster(t, nodes, "", func(t *testing.T, n []*member) {
			storeOnDisk(n, n[0].client().declare("s", streamArgs(nil)), "s", 5)
			byRole(n, "s")[0].rot(1)
			page, err := n[0].Masters.Peek(t.Context(), n[0].queue("s"), 0, len(want), 100)
			must.Succeed(t, err)
			got := ""
			for _, m := range page {
				got += strings.Trim(string(m.Body), "<mesag >")
			}
			if got != want {
				t.Errorf("a peek on %d nodes shows the messages %s, want %s", nodes, got, want)
			}
			n[0].awaitMirrors("s", nodes-1)
		})
	}
}

// Readers meet the damage of all copies before any report of it is committed. The last copy goes on, and asks the others.
func TestStreamSurvivesDamageInAllCopiesAtOnce(t *testing.T) {
	for name, rotten := range map[string][]int{"in each another": {3, 4, 5}, "in all the same": {3, 3, 3}} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				storeOnDisk(n, n[0].client().declare("s", streamArgs(nil)), "s", 8)
				var want []string
				for i := range 8 {
					if i != rotten[0] || i != rotten[1] {
						want = append(want, fmt.Sprintf("%d:%s", i, traceable(i)))
					}
				}
				var readers []<-chan rabbit.Delivery
				var direct sync.WaitGroup
				for i, m := range n {
					m.rot(rotten[i])
				}
				for _, m := range n {
					r, err := currentInc{m.Node}.queues().Copies().ReadStream(t.Context(), m.queue("s").ID, stream.Start{Kind: stream.AtOffset}, nil)
					must.Succeed(t, err)
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					defer cancel()
					direct.Go(func() { _, _ = r.Read(ctx, 1) }) // they only meet the damage
				}
				direct.Wait()
				for _, m := range n {
					readers = append(readers, m.readStream(100, fromOffset("first")))
				}
				for _, r := range readers {
					reads(t, r, want...)
				}
				n[0].awaitMirrors("s", 2)
				if f := n[0].figuresOf("s"); f.Lost != uint64(8-len(want)) || f.LostMore {
					t.Errorf("%d messages count as lost, perhaps more: %t", f.Lost, f.LostMore)
				}
			})
		})
	}
}

// crashAll stops idle nodes, and gives them the disks that they had before. So the metadata know of no clean stop.
func crashAll(n ...*member) {
	time.Sleep(5 * time.Second)
	t, before := n[0].t, map[*member]map[string][]byte{}
	logEnd := map[*member]uint64{}
	for _, m := range n {
		logEnd[m], _ = m.metadata.LastIndex() // a log in memory has no errors
		before[m] = map[string][]byte{}
		for paths := []string{"/data"}; len(paths) > 0; paths = paths[1:] {
			names, _ := m.disk.ReadDir(paths[0]) // a file has none
			for _, name := range names {
				paths = append(paths, paths[0]+"/"+name)
			}
			if content, err := vfs.ReadFile(m.disk, paths[0]); err == nil {
				before[m][paths[0]] = content
			}
		}
	}
	stopAll(n...)
	for m, files := range before {
		if last, _ := m.metadata.LastIndex(); last > logEnd[m] { // the stop has moved masters, which a crash does not
			must.Succeed(t, m.metadata.DeleteRange(logEnd[m]+1, last))
		}
		must.Succeed(t, m.disk.RemoveAll("/data"))
		for name, content := range files {
			must.Succeed(t, m.disk.MkdirAll(path.Dir(name)))
			f, err := m.disk.Create(name)
			must.Succeed(t, err)
			_, err = f.WriteAt(content, 0)
			must.Succeed(t, errors.Join(err, f.Close()))
		}
	}
}

// Each running copy has lost another message, and one gives the other what it lacks. The count outlives the master.
func TestConsumedMessagesDoNotCountAsLostAfterAMove(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		storeOnDisk(n, n[0].client().declare("q", quorumArgs(nil)), "q", 4)
		n = byRole(n, "q")
		stopAll(n[2])
		n[0].rot(1)
		n[1].rot(2)
		c := n[0].client()
		until(t, "all messages are consumed", func() bool {
			ch, err := c.conn.Channel()
			must.Succeed(t, err)
			defer ch.Close()
			_, _, _ = ch.Get("q", true) // it may fail while the master changes
			f := n[0].figuresOf("q")
			return f.Messages == 0 && f.Lost == 0
		})
		startAll(n[2])
		n[0].awaitMirrors("q", 2)
		n = byRole(n, "q")
		stopAll(n[0])
		if f := n[1].figuresOf("q"); f.Lost != 0 {
			t.Errorf("%d messages count as lost", f.Lost)
		}
	})
}

func TestHistoryIsWholeAfterDamageInAllCopies(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", nil)
		must.Succeed(t, c.ExchangeDeclare("h", "x-recent-history", true, false, false, false, nil))
		n[0].awaitMirrors(state.HistoryQueue("h"), 2)
		var want []string
		for i := range 8 {
			want = append(want, traceable(i))
			must.Succeed(t, c.Publish("h", "", false, false, rabbit.Publishing{Body: []byte(want[i]), DeliveryMode: rabbit.Persistent}))
		}
		time.Sleep(5 * time.Second) // the history confirms nothing
		stopAll(n...)
		startAll(n...)
		n[0].awaitMirrors(state.HistoryQueue("h"), 2)
		for i, m := range n {
			m.rot(i + 2)
		}
		c = n[0].client()
		must.Succeed(t, c.QueueBind("q", "", "h", false, nil))
		c.empties("q", want...)
	})
}
