package quarantine

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/dataplane/storage/store"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// callFunc implements link.Caller.
type callFunc func(node string) ([]byte, error)

func (f callFunc) Call(_ context.Context, node, _ string, _ []byte) ([]byte, error) { return f(node) }

func TestWhoseAnswerPausesAGiveBack(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.Peers = callFunc(func(node string) ([]byte, error) {
			switch node {
			case "old":
				return nil, &link.CallError{Code: link.CodeUnknownMethod}
			case "silent":
				return nil, context.DeadlineExceeded
			case "full":
				return link.Marshal(diskSpace)
			}
			return link.Marshal(resource(""))
		})
		for _, tc := range []struct {
			node   string
			state  state.MemberState
			pauses bool
		}{
			{"roomy", state.MemberUp, false}, {"old", state.MemberUp, false}, {"silent", state.MemberUp, true},
			{"full", state.MemberUp, true}, {"full", state.MemberJoining, true}, {"full", state.MemberAway, false},
		} {
			q := &state.Queue{Members: []state.Member{{Node: brokertest.Self, State: state.MemberUp}, {Node: tc.node, State: tc.state}}}
			if err := r.cfg.checkSpace(t.Context(), q, 1000, true); (err != nil) != tc.pauses {
				t.Errorf("%+v: %v", tc, err)
			}
		}
	})
}

func TestGiveBackWaitsForMemoryWithoutChangingTheMetadata(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		var enough atomic.Bool
		r.cfg.CanSpareMemory = func(int64) bool { return enough.Load() }
		r.owe(id, 1, 5)
		r.run()
		before := r.meta.Applied()
		time.Sleep(time.Hour)
		if entries, held := r.meta.Applied()-before, r.queues.Len(id); entries > 0 || held > 0 {
			t.Errorf("the pause has cost %d entries of the log, and the queue has %d messages", entries, held)
		}
		enough.Store(true)
		time.Sleep(time.Minute)
		if got := r.queues.Bodies(id); !slices.Equal(got, bodies(5)) {
			t.Errorf("the queue has got %v", got)
		}
		r.wantLeft(id, 0, 0)
	})
}

func TestSetThatCausesItsNodesDiskAlarmIsGivenBack(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRigOf(t, 1<<20)
		id, label := r.declare("orders"), ofOrders
		label.GiveBack = &store.GiveBackInfo{Since: 9, Messages: 50}
		r.setAsideOf(id, label, 50, 100_000)
		r.disk.Limit(200 << 20)
		usage, err := r.store.Usage()
		must.Succeed(t, err)
		r.store.SetDiskFreeLimit(uint64(usage.Free) + 3<<20)
		_, err = r.store.Usage() // raises the alarm
		must.Succeed(t, err)
		r.cfg.Blocked = func() bool { return true }
		r.run()
		r.wantLeft(id, 0, 0)
	})
}
