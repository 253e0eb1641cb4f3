//go:build ci

package simulation

import (
	"context"
	"fmt"
	"testing"
	"time"

	"warren/ctl/backup"
	snap "warren/dataplane/mirror/snapshot"
)

// Just before the marks, the messages go on to a queue that the cut does not know, and their old one is deleted.
func TestBackupFollowsMessagesOutOfADeletedQueue(t *testing.T) {
	for moves, want := range map[int]uint64{1: 3, 4: 3, 5: 0} {
		t.Run(fmt.Sprint(moves), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
				ch, at := b.node.channel(), 0
				name := func(i int) string { return fmt.Sprint("q", i) }
				declareQueue(t, ch, name(0), nil)
				publishSized(t, ch, name(0), 0, 3, 10)
				b.before = func(_ string, args any) {
					if _, marks := args.(snap.MarkRequest); !marks || at == moves {
						return
					}
					declareQueue(t, ch, name(at+1), nil)
					publishSized(t, ch, name(at+1), 0, len(b.node.takeAll(name(at))), 10)
					_, err := ch.QueueDelete(name(at), false, false, false)
					must(t, err)
					at++
				}
				if made := b.create(); made.Messages() != want || (len(made.Caveats) > 0) != (want == 0) {
					t.Errorf("after %d moves the backup has %d messages, and the caveats %q", moves, made.Messages(), made.Caveats)
				}
			})
		})
	}
}

// Each fault is that of a new queue, so no limit of a single queue is ever reached.
func TestBackupEndsWhileQueuesComeAndGo(t *testing.T) {
	reads := func(args any) bool { _, is := args.(snap.ReadRequest); return is }
	watches := func(args any) bool { r, _ := args.(snap.SurveyRequest); return r.Watch }
	for name, when := range map[string]func(any) bool{"in each pass": reads, "in each watch": watches} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
				b.node.c.fill(b.node, "steady", 3)
				b.create() // so only the other queue is read from now on
				ch, at := b.node.channel(), 0
				migrate := func() {
					at++
					declareQueue(t, ch, fmt.Sprint("q", at), lettersTo("steady"))
					publishSized(t, ch, fmt.Sprint("q", at), 0, 1, 10)
					_, err := ch.QueueDelete(fmt.Sprint("q", at-1), false, false, false)
					must(t, err)
				}
				migrate()
				b.before = func(_ string, args any) {
					if when(args) {
						migrate()
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
				defer cancel()
				made, err := b.tryCreate(ctx, backup.CreateOptions{})
				must(t, err)
				if made.Messages() != 3 || made.Complete() {
					t.Errorf("the backup has %d messages, and names as missing %v", made.Messages(), made.Missing)
				}
			})
		})
	}
}
