package queuehost

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// logLines counts the lines of the nodes' logs that contain a text.
type logLines struct {
	text  string
	count atomic.Int64
}

func (l *logLines) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(l.text)) {
		l.count.Add(1)
	}
	return len(line), nil
}

func (l *logLines) configure(c *Config) { c.Log = slog.New(slog.NewTextHandler(l, nil)) }

func TestWaitForTheLastMasterIsAnnouncedOnlyWhileItsNodeIsDown(t *testing.T) {
	for _, masterIsBack := range []bool{false, true} {
		warnings := logLines{text: "unless the last master returns"}
		inWorld(t, 2, func(t *testing.T, w *world) {
			w.SetPolicy("^q$", mirrored)
			q := w.declare(w.nodes[0], "q")
			w.synced(q, 2)
			w.fill(w.nodes[0], q, 1)
			w.kill(w.nodes...)
			w.holdBack(everyCommand)
			if masterIsBack {
				w.restart(0)
			}
			w.restart(1)
			time.Sleep(time.Second)
			if warned := warnings.count.Load() > 0; warned == masterIsBack {
				t.Errorf("the last master is back: %t, and the wait is announced: %t", masterIsBack, warned)
			}
		}, warnings.configure)
	}
}

func TestStopDuringAMoveWarnsOfNoFailedHandOver(t *testing.T) {
	warnings := logLines{text: "could not hand the master over"}
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q, arrive := withDeliveryUnderWay(w, true)
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		time.AfterFunc(receiptTimeout/2, arrive)
		if left := a.host.HandOverMasters(t.Context()); left != 0 || warnings.count.Load() > 0 {
			t.Errorf("%d masters have stayed, with %d warnings", left, warnings.count.Load())
		}
	}, warnings.configure)
}

func TestTableOfSessionsLeavesAFullDiskOnlyIfItHasAMirror(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		warnings := logLines{text: "disk of the master's node is full"}
		inWorld(t, nodes, func(t *testing.T, w *world) {
			a := w.nodes[0]
			table := w.declareTable(state.SessionTable)
			row := message.Message{Body: make([]byte, 100_000), Persistent: true}
			change, err := mqtttable.Wrap(mqtttable.Change{Key: "lamp" + queue.KeySeparator + "row", Kind: queue.Put, Message: row})
			w.must(err)
			a.leave(0)
			a.attachment(table).do(func(core *origin.Attachment) { _, err = core.Publish(channel, change) })
			w.must(err)
			time.Sleep(2 * fullDiskPause)
			w.wantMaster(table, w.nodes[nodes-1])
			if got := warnings.count.Load(); got != int64(nodes-1) {
				t.Errorf("with %d nodes, %d hand-overs are announced", nodes, got)
			}
			a.leave(64 << 20)
		}, warnings.configure)
	}
}

// The master's copy fails during a move, and is repaired before the move's time is over.
func TestRepairedCopyReportsNoTimeoutOfItsEarlierMove(t *testing.T) {
	warnings := logLines{text: "master transfer timed out"}
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.holdBack(func(cmd state.Command) bool { _, leaves := cmd.(*state.MirrorUnsynchronised); return !leaves })
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		synctest.Wait()
		a.breakCopy(q)
		time.Sleep(2 * a.host.moveTimeout())
		w.wantMaster(q, w.nodes[1])
		if n := warnings.count.Load(); n > 0 {
			t.Errorf("%d timeouts are reported", n)
		}
	}, warnings.configure)
}
