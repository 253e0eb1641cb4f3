package queue_test

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// spelled reads a body as a change, a key and a text, such as "hold s/1 old".
type spelled struct{}

func (spelled) Of(m *message.Message) (string, queue.Change) {
	words := strings.Fields(string(m.Body))
	changes := map[string]queue.Change{
		"put": queue.Put, "hold": queue.Hold, "delete": queue.Delete, "release": queue.Release, "end": queue.End, "send": queue.Send,
	}
	return strings.ReplaceAll(words[1], "/", queue.KeySeparator), changes[words[0]]
}

func (spelled) AsSend(m message.Message) (message.Message, error) {
	return message.Message{Body: []byte(strings.Replace(string(m.Body), "hold", "send", 1))}, nil
}

func (f *fake) PublishedBy(ref uint64, within backingqueue.Range) (runs []backingqueue.Range) {
	for _, op := range f.log {
		seq := op.entry.Seq
		if _, held := f.Entries[seq]; held && op.entry.Ref == ref && within.First <= seq && seq <= within.Last {
			runs = append(runs, backingqueue.Range{First: seq, Last: seq})
		}
	}
	return runs
}

func TestHeldMessagesOfABackupMeetThoseOfATable(t *testing.T) {
	for name, c := range map[string]struct {
		changes  string // those with a star are of the backup
		failover bool
		sent     []string
	}{
		"same key": {"put s,hold s/1 new,*put s,*hold s/1 a,*release s/1,*hold s/1 b,*release s/1", true, []string{"a", "b"}},
		"ended":    {"put s,*hold s/2 a,*end s,hold s/1 new", true, []string{"a"}},
		"between":  {"*put s,*hold s/1 a,put s,hold s/1 new,*release s/1", false, []string{"a"}},
		"alone":    {"put t,*put s,*hold s/1 new", true, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r, id := newRig(t, queue.Options{Keys: spelled{}}), queue.RestoreOrigin(7, 1)
			r.must(r.proc.Restore(id).Begin(false, true))
			for i, change := range strings.Split(c.changes, ",") {
				if body, restored := strings.CutPrefix(change, "*"); restored {
					_, err := r.proc.Restore(id).Append(uint64(i+1), []queue.RestoreMessage{{Message: message.Message{Body: []byte(body)}}})
					r.must(err)
				} else {
					r.pub("c", 1, body)
				}
				r.stable()
			}
			r.must(r.proc.Restore(id).End())
			if c.failover {
				r.failover("b", len(r.b.log), true)
			}
			r.wantSent(c.sent)
			r.pub("c", 1, "release s/1")
			r.wantSent(append(c.sent, "new"))
		})
	}
}

func (r *rig) wantSent(want []string) {
	r.t.Helper()
	r.run()
	r.stable()
	var sent []string
	for _, l := range r.letters {
		sent = append(sent, strings.Fields(string(l.Message.Body))[2])
	}
	if !slices.Equal(sent, want) {
		r.t.Fatalf("the table has sent %q, want %q", sent, want)
	}
}

func TestHeldMessageIsSentWhenAnotherTakesItsKey(t *testing.T) {
	for _, failover := range []bool{false, true} {
		r := newRig(t, queue.Options{Keys: spelled{}})
		for _, change := range []string{"put s", "hold s/1 old", "hold s/1 old", "hold s/1 new", "hold s/1 new"} {
			r.pub("c", 1, change)
			r.stable()
		}
		if failover { // the next master sends it again, and its targets know it
			r.wantSent([]string{"old"})
			r.letters = nil
			r.failover("b", len(r.b.log), true)
		}
		r.wantSent([]string{"old"})
		r.pub("c", 1, "release s/1")
		r.wantSent([]string{"old", "new"})
	}
}
