package queuehost

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

func TestMastersLeaveALossyNodeForSoundLinksOnly(t *testing.T) {
	var lossy, sound atomic.Bool
	var trials atomic.Int64
	judged := func(cfg *Config) {
		self := cfg.Self.Name
		cfg.HasLossyLinks = func(node string) bool { return node == brokertest.Self && lossy.Load() }
		cfg.LinksHealthyWithout = func(_ context.Context, asker string) bool {
			trials.Add(1)
			return asker == brokertest.Self && self == "c" && sound.Load()
		}
	}
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, c := w.nodes[0], w.nodes[2]
		w.SetPolicy("^q$", `{"ha-mode":"all"}`)
		q := w.declare(a, "q")
		w.synced(q, 3)
		time.Sleep(time.Minute)
		if trials.Load() > 0 {
			t.Error("a node with sound links has asked for trials")
		}
		lossy.Store(true)
		time.Sleep(time.Minute)
		w.wantMaster(q, a)
		if n := trials.Load(); n == 0 || n > 20 {
			t.Errorf("the two other nodes have made %d trials in a minute", n)
		}
		sound.Store(true)
		time.Sleep(lossyPauseMax + time.Second)
		w.wantMaster(q, c)
	}, judged)
}

func TestSoundNodesShareTheMastersAlthoughOneAnswersLate(t *testing.T) {
	var lossy atomic.Bool
	judged := func(cfg *Config) {
		self := cfg.Self.Name
		cfg.HasLossyLinks = func(node string) bool { return node == brokertest.Self && lossy.Load() }
		cfg.LinksHealthyWithout = func(context.Context, string) bool {
			if self == "c" {
				time.Sleep(time.Second)
			}
			return true
		}
	}
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q", `{"ha-mode":"all"}`)
		first, second := w.declare(a, "q1"), w.declare(a, "q2")
		w.synced(first, 3)
		w.synced(second, 3)
		lossy.Store(true)
		time.Sleep(lossyRound)
		w.wantMaster(first, w.nodes[1])
		w.wantMaster(second, w.nodes[2])
	}, judged)
}

// On lossy links, many moves time out at first.
func TestMovesThatTimeOutKeepTheirTargets(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q", `{"ha-mode":"all"}`)
		first, second := w.declare(a, "q1"), w.declare(a, "q2")
		w.synced(first, 3)
		w.synced(second, 3)
		w.holdBack(func(cmd state.Command) bool { _, transfer := cmd.(*state.TransferMaster); return transfer })
		time.AfterFunc(3*a.host.moveTimeout()/2, func() { w.holdBack(nil) })
		if left := a.host.SpreadMasters(t.Context()); left > 0 {
			t.Fatalf("%d masters have stayed", left)
		}
		w.wantMaster(first, w.nodes[1])
		w.wantMaster(second, w.nodes[2])
	})
}
