package simulation

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

func inBubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// block is how many messages of blockMessage bytes fill a block.
const block, blockMessage = 16, snap.BlockBytes / 16

// nth returns a tool's hook that calls do before the nth request for which is holds.
func nth[A any](n int64, is func(A) bool, do func(A)) func(string, any) {
	var seen atomic.Int64
	return func(_ string, args any) {
		if a, ok := args.(A); ok && is(a) && seen.Add(1) == n {
			do(a)
		}
	}
}

func backUpMovingLetter(t *testing.T, moment string) {
	c := serving(t, 1, 3)
	source, target, mirror := c.roles()
	if moment == "past an expelled mirror" {
		source, target = target, source // the mirror will be cut off from the leader, and not from the tool's node
		must(t, order(source, admin.SetPolicy, info.Policy{
			VHost: "/", Name: "ha", Pattern: "^q$", ApplyTo: "queues", Definition: info.JSON(placed(target, mirror)),
		}))
	}
	ch := source.channel()
	declareQueue(t, ch, "source", lettersTo("q"))
	declareQueue(t, ch, "entry", lettersTo("source"))
	c.fill(target, "q", 0)
	publish(t, ch, "entry", 0, 1)
	time.Sleep(time.Second)
	pass := func(queue string) {
		time.Sleep(50 * time.Millisecond) // the other node has answered
		if d, ok, err := ch.Get(queue, false); err != nil || !ok || d.Reject(false) != nil {
			t.Errorf("no message to reject in %s: %v", queue, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	watch := func(r snap.SurveyRequest) bool { return r.Watch && r.Node == source.Name() }
	mark := func(r snap.MarkRequest) bool { return r.Node == source.Name() }
	// The first pass copies the message under entry, and the watch finds it gone.
	hooks := []func(string, any){nth(1, watch, func(snap.SurveyRequest) { pass("entry") })}
	switch moment {
	case "between the watches":
		hooks = append(hooks, nth(1, watch, func(snap.SurveyRequest) { pass("source") }))
	case "past an expelled mirror":
		source.seesInSync(1)
		hooks = append(hooks, nth(1, watch, func(snap.SurveyRequest) {
			c.cut(func(from, to string) bool { return mirror.touches(from, to) && target.touches(from, to) })
			source.seesInSync(0)
			pass("source")
		}))
	case "while the node forgets it":
		hooks = append(hooks, nth(2, func(r snap.ReadRequest) bool { return r.Node == source.Name() }, func(r snap.ReadRequest) {
			_ = source.Ask(func(ctx context.Context, n admin.Node) error {
				_, err := admin.BackupEnd.Ask(ctx, n, r.Address)
				return err
			})
		}))
		fallthrough
	default:
		hooks = append(hooks, nth(1, mark, func(snap.MarkRequest) { pass("source") }))
	}
	cuts := 0
	b := tool{source, t.TempDir(), func(request string, args any) {
		if r, ok := args.(snap.SurveyRequest); ok && watch(r) {
			cuts++
		}
		for _, hook := range hooks {
			hook(request, args)
		}
	}}
	if n := b.create().Messages(); n != 1 {
		t.Fatalf("the backup has %d messages, want the dead letter", n)
	}
	if strings.HasPrefix(moment, "between") && cuts != 1 {
		t.Errorf("the backup took %d cuts, want one", cuts)
	}
}
