package broker

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/info"
	"warren/dataplane/vfs"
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
			check(m.t, m.disk.FlipBit(paths[0], int64(at), 0))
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

func TestStreamReadersGetPastDamage(t *testing.T) {
	const messages = 600
	for name, tc := range map[string]struct {
		nodes, reader int
		rotten        [][]int // by node, the master first
		lost          []int
	}{
		"on the master":        {nodes: 3, rotten: [][]int{{300}}},
		"on a mirror":          {nodes: 3, reader: 1, rotten: [][]int{nil, {300}}},
		"in each copy another": {nodes: 3, rotten: [][]int{{300}, {301}, {302}}},
		"in all copies":        {nodes: 3, reader: 2, rotten: [][]int{{300}, {300}, {300}}, lost: []int{300}},
		"in the only copy":     {nodes: 1, rotten: [][]int{{0, 300}}, lost: []int{0, 300}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, tc.nodes, "", func(t *testing.T, n []*member) {
				storeOnDisk(n, n[0].client().declare("s", streamArgs(nil)), "s", messages)
				n = byRole(n, "s")
				for node, rotten := range tc.rotten {
					for _, i := range rotten {
						n[node].rot(i)
					}
				}
				var want []string
				for i := range messages {
					if !slices.Contains(tc.lost, i) {
						want = append(want, fmt.Sprintf("%d:%s", i, traceable(i)))
					}
				}
				reads(t, n[tc.reader].readStream(100, fromOffset("first")), want...)
				n[0].awaitMirrors("s", tc.nodes-1)
				for _, m := range n {
					reads(t, m.readStream(100, fromOffset("first")), want...)
				}
				if f := n[0].figuresOf("s"); f.Lost != uint64(len(tc.lost)) || f.LostMore {
					t.Errorf("%d messages count as lost, perhaps more: %t; want %d", f.Lost, f.LostMore, len(tc.lost))
				}
			})
		})
	}
}

func TestPeekGetsPastDamage(t *testing.T) {
	for nodes, want := range map[int]string{3: "012", 1: "02"} {
		inCluster(t, nodes, "", func(t *testing.T, n []*member) {
			storeOnDisk(n, n[0].client().declare("s", streamArgs(nil)), "s", 5)
			byRole(n, "s")[0].rot(1)
			page, err := n[0].Masters.Peek(t.Context(), n[0].queue("s"), 0, len(want), 100)
			check(t, err)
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
