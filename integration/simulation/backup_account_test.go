package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

// interrupt runs a restore, and ends it before it writes its nth block.
func (b tool) interrupt(n int64, o backup.RestoreOptions) {
	t := b.node.c.t
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	b.before = nth(n, func(r snap.RestoreRequest) bool { return r.Step == snap.StepWrite }, func(snap.RestoreRequest) { cancel() })
	if _, err := b.tryRestore(ctx, o); !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted restore: %v", err)
	}
}

func (n *Node) purge(queue string) {
	n.c.t.Helper()
	_, err := n.channel().QueuePurge(queue, false)
	must(n.c.t, err)
}

func (n *Node) crash(queue string) {
	n.c.t.Helper()
	n.Kill()
	n.Start()
	n.peekAll("/", queue)
}

func says(t *testing.T, texts []string, want string) {
	t.Helper()
	if !strings.Contains(strings.Join(texts, "\n"), want) {
		t.Errorf("%q lacks %q", texts, want)
	}
}

func TestRestoreCountsWhatRulesDrop(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		ch := n.channel()
		brief := lettersTo("dead")
		brief["x-message-ttl"] = 60_000
		declareQueue(t, ch, "brief", brief)
		publish(t, ch, "brief", 10, 13)
		c.fill(n, "capped", 5)
		c.fill(n, "dead", 2)
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		c.close()
		time.Sleep(time.Hour)

		b.node = serving(t, 2, 1).Nodes[0]
		must(t, order(b.node, admin.SetPolicy, info.Policy{VHost: "/", Name: "cap", Pattern: "^capped$", Definition: `{"max-length":2}`}))
		var got []string
		for _, q := range b.restore(backup.RestoreOptions{AllowOverflow: true}).Queues {
			got = append(got, fmt.Sprintf("%s %d=%d+%d+%d", q.Name.Name, q.InBackup, q.Messages, q.PassedOn, q.Dropped))
		}
		if want := []string{"brief 3=0+3+0", "capped 5=2+0+3", "dead 2=2+0+0"}; !slices.Equal(got, want) {
			t.Errorf("the account is %q, want %q", got, want)
		}
		time.Sleep(time.Second)
		b.node.holdsNumbers("dead", 0, 2, 10, 13)
	})
}
