//go:build ci

package broker

import (
	"testing"
	"time"

	"warren/metadata/base/must"
)

// A node that has missed a deletion must not take the declaration for a repeat.
func TestRedeclaringSeesAnEarlierDeletion(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		for _, m := range n {
			other, behind := without(n, m)[0], m.client()
			behind.declareAll()
			heal := m.cutOff()
			must.Succeed(t, other.client().ExchangeDelete("x", false, false))
			time.AfterFunc(100*time.Millisecond, heal)
			if behind.ExchangeDeclare("x", "topic", true, false, false, false, nil) == nil { // the node may have paused
				must.Succeed(t, other.client().ExchangeDeclarePassive("x", "topic", true, false, false, false, nil))
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestRedeclaringWritesNothing(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declareAll()
		n[0].awaitMirrors("ha", 2)
		time.Sleep(time.Minute)
		before := n[0].meta.Applied()
		for _, m := range n {
			m.client().declareAll()
		}
		if written := n[0].meta.Applied() - before; written > 0 {
			t.Errorf("%d entries were written", written)
		}
		_, err := n[1].client().QueueDeclare("ha", false, false, false, false, nil)
		fails(t, err, "inequivalent arg 'durable'")
	})
}
