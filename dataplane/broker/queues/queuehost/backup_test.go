package queuehost

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// target names a node's present copy of a queue.
func (n *node) target(id backingqueue.ID) snapshot.Target {
	m, _ := n.w.record(id).Member(n.id.Name)
	return snapshot.Target{Queue: uint64(id), JoinIndex: m.JoinIndex}
}

func (w *world) bodiesIn(block snapshot.Block) (bodies []string) {
	w.t.Helper()
	w.must(snapshot.Decode(block.Data, block.Positions, func(_ uint64, m message.Message) { bodies = append(bodies, string(m.Body)) }))
	return bodies
}

// A backup that watches a copy gets the queue as of its mark, whatever is consumed or published afterwards.
func TestBackupReadsTheQueueAsOfItsMark(t *testing.T) {
	for _, reader := range []int{0, 1} {
		inWorld(t, 2, func(t *testing.T, w *world) {
			a := w.nodes[0]
			w.SetPolicy("^q$", mirrored)
			q := w.declare(a, "q")
			w.synced(q, 2)
			w.fill(a, q, 3)
			backups, targets := w.nodes[reader].backups(), []snapshot.Target{w.nodes[reader].target(q)}
			surveys, err := backups.Survey(t.Context(), snapshot.SurveyRequest{Targets: targets, Watch: true})
			w.must(err)
			if s := surveys[0]; s.Fault != "" || s.Queue != uint64(q) || !slices.Equal(s.Held, snapshot.Between(1, 4)) {
				t.Errorf("survey: %+v", s)
			}
			w.store(a, q, "before the mark")
			marks, err := backups.Mark(t.Context(), snapshot.MarkRequest{Targets: targets})
			w.must(err)
			if m := marks[0]; m.Fault != "" || m.Queue != uint64(q) || m.Next != 5 || *m.Messages != 4 {
				t.Errorf("mark: %+v", m)
			}
			a.get(q)
			w.store(a, q, "after the mark")
			block, err := backups.Read(t.Context(), snapshot.ReadRequest{Target: targets[0], Positions: snapshot.Between(1, marks[0].Next)})
			w.must(err)
			if got := w.bodiesIn(block); !slices.Equal(got, []string{"0", "1", "2", "before the mark"}) {
				t.Errorf("the backup has %q", got)
			}
		})
	}
}

func TestBackupReadsOnlyTheCompleteCopyThatItChose(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^whole$", mirrored)
		whole, partial := w.declare(a, "whole"), w.declare(a, "partial")
		w.fill(a, partial, 1)
		w.SetPolicy("^partial$", `{"ha-mode":"all"}`)
		time.Sleep(5 * time.Second)
		earlier := b.target(whole)
		earlier.JoinIndex--
		backups := b.backups()
		surveys, err := backups.Survey(t.Context(), snapshot.SurveyRequest{Targets: []snapshot.Target{b.target(partial), earlier, {Queue: 999}, b.target(whole)}})
		w.must(err)
		for i, want := range []string{copyaccess.ErrIncomplete.Error(), copyaccess.ErrIncomplete.Error(), copyaccess.ErrNoCopy.Error(), ""} {
			if surveys[i].Fault != want {
				t.Errorf("survey %d has the fault %q, want %q", i, surveys[i].Fault, want)
			}
		}
		marks, err := backups.Mark(t.Context(), snapshot.MarkRequest{Targets: []snapshot.Target{b.target(whole)}})
		if err != nil || marks[0].Fault == "" {
			t.Errorf("the mark of a copy that nobody watches: %+v, %v", marks, err)
		}
		if _, err := backups.Read(t.Context(), snapshot.ReadRequest{Target: b.target(whole), Positions: snapshot.Between(1, 2)}); !errors.Is(err, copyaccess.ErrBehind) {
			t.Errorf("a position that the copy has not reached: %v", err)
		}
		if _, err := backups.Read(t.Context(), snapshot.ReadRequest{Target: b.target(whole)}); err == nil {
			t.Error("a request without positions is answered")
		}
	})
}

func TestBackupLearnsThatAnIdleQueueWasDeleted(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.synced(q, 1)
		backups, targets := a.backups(), []snapshot.Target{a.target(q)}
		_, err := backups.Survey(t.Context(), snapshot.SurveyRequest{Targets: targets, Watch: true})
		w.must(err)
		w.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		synctest.Wait()
		if marks, err := backups.Mark(t.Context(), snapshot.MarkRequest{Targets: targets}); err != nil || marks[0].Fault == "" || !marks[0].DeletedIdle {
			t.Errorf("%+v, %v", marks, err)
		}
	})
}

func TestBackupGetsNoMoreAtOnceThanItAsksFor(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		body := strings.Repeat("0123456789", 25)
		w.store(a, q, body)
		backups := a.backups()
		request := snapshot.ReadRequest{Target: a.target(q), Positions: snapshot.Between(1, 2), MaxBytes: 100}
		block, err := backups.Read(t.Context(), request)
		w.must(err)
		for piece := block; ; block.Data = append(block.Data, piece.Data...) {
			if len(piece.Data) == 0 || len(piece.Data) > request.MaxBytes {
				t.Fatalf("a piece has %d bytes", len(piece.Data))
			}
			if request.Offset = len(block.Data); request.Offset >= block.Size {
				break
			}
			piece, err = backups.Read(t.Context(), request)
			w.must(err)
		}
		if got := w.bodiesIn(block); !slices.Equal(got, []string{body}) {
			t.Errorf("the pieces make %q", got)
		}

		fits, behind, empty := snapshot.ReadRequest{Target: a.target(q), Positions: snapshot.Between(1, 2)}, request, request
		behind.Positions, behind.MaxBytes, empty.Positions = snapshot.Between(2, 3), 0, nil
		tight := fits
		tight.MaxBytes = 2 * len(body) // enough for one block, but not for this one and those before it
		for name, third := range map[string]snapshot.ReadRequest{"exceeds the piece": tight, "fails": behind, "is empty": empty} {
			blocks, err := backups.ReadMany(t.Context(), snapshot.ReadRequests{Reads: []snapshot.ReadRequest{fits, fits, third, fits}})
			if err != nil || len(blocks) != 2 || !slices.Equal(w.bodiesIn(blocks[1]), []string{body}) {
				t.Errorf("the third request %s: %d blocks, %v", name, len(blocks), err)
			}
		}
	})
}

// A block ends with its epoch, and a digest goes on beyond it.
func TestDigestCoversAllRequestedMessages(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.store(w.nodes[0], q, "first epoch")
		a := w.restart(0)
		w.synced(q, 1)
		w.store(a, q, "second epoch")
		backups, want := a.backups(), snapshot.NewDigest()
		surveys, err := backups.Survey(t.Context(), snapshot.SurveyRequest{Targets: []snapshot.Target{a.target(q)}})
		w.must(err)
		held := surveys[0].Held
		want.Add(held.First(), message.Message{Body: []byte("first epoch"), Persistent: true})
		want.Add(held.Last(), message.Message{Body: []byte("second epoch"), Persistent: true})
		reads := []snapshot.ReadRequest{{Target: a.target(q), Positions: held}}
		if sums, err := backups.Digests(t.Context(), snapshot.ReadRequests{Reads: reads}); err != nil || !bytes.Equal(sums[0], want.Sum()) {
			t.Errorf("digests %x, want %x: %v", sums, want.Sum(), err)
		}
		reads[0].Positions = snapshot.Between(1, held.Last()+2)
		if _, err := backups.Digests(t.Context(), snapshot.ReadRequests{Reads: reads}); !errors.Is(err, copyaccess.ErrBehind) {
			t.Errorf("a digest of messages that the copy has not reached: %v", err)
		}
	})
}

func TestRequestsOfABackupNameALimitedNumberOfQueues(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		backups := w.nodes[0].backups()
		for _, n := range []int{snapshot.MaxTargets, snapshot.MaxTargets + 1} {
			_, survey := backups.Survey(t.Context(), snapshot.SurveyRequest{Targets: make([]snapshot.Target, n)})
			_, mark := backups.Mark(t.Context(), snapshot.MarkRequest{Targets: make([]snapshot.Target, n)})
			_, digests := backups.Digests(t.Context(), snapshot.ReadRequests{Reads: make([]snapshot.ReadRequest, n)})
			for name, err := range map[string]error{"survey": survey, "mark": mark, "digests": digests} {
				if (err != nil) != (n > snapshot.MaxTargets) {
					t.Errorf("%s of %d queues: %v", name, n, err)
				}
			}
		}
	})
}

func TestBackupOfACopyThatAwaitsItsRepairFails(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		b := w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 2)
		w.holdBack(everyCommand)
		b.breakCopy(q)
		synctest.Wait()
		surveys, err := b.backups().Survey(t.Context(), snapshot.SurveyRequest{Targets: []snapshot.Target{b.target(q)}})
		if err != nil || surveys[0].Fault == "" {
			t.Errorf("survey: %+v, %v", surveys, err)
		}
	})
}
