//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/metadata/detector"
)

const hangLine = "this node has stopped applying changes of the metadata"

// blockStateMachine makes the node's state machine stand still in its next change, until release is called.
func (n *Node) blockStateMachine() (release func()) {
	blocked := make(chan struct{})
	n.stateMachineGate.Store(&blocked)
	return func() { close(blocked) }
}

// beginAChange begins a change whose outcome does not matter.
func (n *Node) beginAChange() {
	_, _ = n.channel().QueueDeclare("change", true, false, false, true, nil) // without waiting, there is no answer
}

func TestStagedHungNodeIsLeftBehindAndReturns(t *testing.T) {
	for _, role := range []string{"leader", "master"} {
		t.Run(role, func(t *testing.T) {
			inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
				hung := map[string]*Node{"leader": leader, "master": master}[role]
				master.seesInSync(2)
				master.store("before")
				client := hung.Connect()
				release := hung.blockStateMachine()
				other.beginAChange()
				time.Sleep(12 * time.Second)
				if !client.IsClosed() { // the calls below would wait for ever
					release()
					t.Fatal("the hung node keeps its client")
				}

				began := time.Now()
				other.store("during")
				c.fill(other, "new", 1)
				if took := time.Since(began); took > time.Second {
					t.Errorf("the other nodes serve after %v more", took)
				}
				if _, err := answer(hung, time.Second, admin.Status, admin.None{}); err == nil || !strings.Contains(err.Error(), detector.Hangs) {
					t.Errorf("the status of the hung node: %v", err)
				}
				time.Sleep(time.Minute)
				if lines := strings.Count(c.log.text(), hangLine); lines != 1 {
					t.Errorf("the hang is logged %d times", lines)
				}

				release()
				hung.seesInSync(2)
				hung.delivers("before", "during")
			})
		})
	}
}

func TestStagedSlowNodesWithoutAFasterMajorityGoOn(t *testing.T) {
	for name, size := range map[string]struct{ nodes, slow int }{"a lone node": {1, 1}, "two of three": {3, 2}, "all": {3, 3}} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, size.nodes, func(t *testing.T, c *Cluster) {
				n := c.Nodes[0]
				client := n.Connect()
				var releases []func()
				for _, slow := range c.Nodes[:size.slow] {
					releases = append(releases, slow.blockStateMachine())
				}
				n.beginAChange()
				time.Sleep(15 * time.Second)
				for _, release := range releases { // the nodes finish a little apart
					release()
					time.Sleep(2 * time.Second)
				}
				c.fill(n, "q", 1)
				if client.IsClosed() || strings.Contains(c.log.text(), hangLine) {
					t.Errorf("a node has given up; its client is closed: %v", client.IsClosed())
				}
			})
		})
	}
}
