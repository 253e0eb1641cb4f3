//go:build ci

package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

func TestRestoredPolicyMeetsALiveQueue(t *testing.T) {
	quorum, stream := rabbit.Table{"x-queue-type": "quorum"}, rabbit.Table{"x-queue-type": "stream"}
	const letters = `{"dead-letter-exchange":"amq.fanout"}`
	for name, c := range map[string]struct {
		args           rabbit.Table
		own, restored  string
		held           int // of its four messages of ten bytes
		refusal, named string
	}{
		"overflow": {
			args: rabbit.Table{"x-max-length": 4}, own: `{"overflow":"reject-publish"}`, restored: letters, refusal: "its overflow may drop",
		},
		"delivery limit": {args: quorum, restored: `{"delivery-limit":0}`, refusal: "delivery-limit"},
		"held messages":  {restored: `{"max-length":2}`, held: 3, refusal: "because of max-length, if consumers"},
		"held bytes":     {restored: `{"max-length-bytes":20}`, held: 4, refusal: "max-length-bytes"},
		"stream size":    {args: stream, restored: `{"max-length-bytes":167}`, refusal: "max-length-bytes"},
		"stream fits":    {args: stream, restored: `{"max-length-bytes":168}`, named: "max-length-bytes becomes 168"},
		"mirrors":        {own: `{"ha-mode":"all"}`, restored: letters, refusal: "weaken the mirroring"},
		"promotion": {
			own: `{"ha-mode":"all","ha-promote-on-failure":"when-synced"}`, restored: `{"ha-mode":"all"}`, refusal: "weaken",
		},
		"dead letters": {own: letters, restored: `{"max-length":9}`, refusal: "dead-lettering"},
		"harmless": {
			own: `{"max-length":5}`, restored: letters,
			named: `policy "restored" in place of "own": dead-letter-exchange becomes "amq.fanout", max-length is removed`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
				b.node.putPolicy("restored", "^q$", 9, c.restored)
				b.create()

				b.node = serving(t, 2, 1).Nodes[0]
				ch := b.node.channel()
				if c.own != "" {
					b.node.putPolicy("own", "^q$", 1, c.own)
				}
				declareQueue(t, ch, "q", c.args)
				publishSized(t, ch, "q", 0, 4, 10)
				for range c.held {
					_, _, err := ch.Get("q", false)
					must(t, err)
				}
				r, said := b.foretold(backup.RestoreOptions{})
				says(t, said, c.refusal+c.named)
				q, _ := b.node.metadataNow().Queue("/", "q")
				if applies := q.Policy == "restored"; applies != (c.refusal == "") || applies != (len(r.Losses) == 0) {
					t.Errorf("the queue has policy %q, and the restore reports %q", q.Policy, r.Losses)
				}
			})
		})
	}
}

func TestHeldBackPolicyUncoversNoStricterOne(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		b.node.putPolicy("mild", "^q", 9, `{"max-length":3}`)
		b.node.putPolicy("strict", "^q$", 1, `{"max-length":1}`)
		c.fill(b.node, "q", 3)
		b.create()

		c = serving(t, 2, 1)
		b.node = c.Nodes[0]
		c.fill(b.node, "q-live", 4)
		r, _ := b.foretold(backup.RestoreOptions{})
		says(t, r.Losses, "in place of a policy that is held back")
		b.node.holdsNumbers("q", 0, 3)
		b.node.holdsNumbers("q-live", 0, 4)
	})
}

func TestRestoreNamesTheRightsThatComeBack(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		must(t, order(n, admin.ClearPermissions, info.Permission{User: "guest", VHost: "/"}))
		_, said := b.foretold(backup.RestoreOptions{RestoreRights: true})
		says(t, said, `user "guest" gets permissions in vhost "/": configure ".*"`)
		must(t, order(n, admin.DeleteUser, admin.ObjectName{Name: "guest"}))
		_, said = b.foretold(backup.RestoreOptions{IfNotEmpty: backup.Skip, RestoreRights: true})
		says(t, said, `comes back with its old password and the tags ["administrator"]`)
	})
}

func TestRestoreWithMappedNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
		b.node.putPolicy("placed", "^q$", 0, `{"ha-mode":"nodes","ha-params":["a@old","b@old","c@old"]}`)
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		here := b.node.Name()
		o := backup.RestoreOptions{MapNodes: map[string]string{"a@old": here, "b@old": here, "c@old": "typo@new", "d@old": here}}
		_, said := b.foretold(o)
		for _, want := range []string{"--map-node c@old=NAME", "leaves 2 of its 3 nodes", "no effect for d@old"} {
			says(t, said, want)
		}
		nodes, _ := b.node.metadataNow().Policies("/", false)[0].Definition.Strings("ha-params")
		if !slices.Equal(nodes, []string{here, "typo@new"}) {
			t.Errorf("the policy names %q", nodes)
		}
		if notes := strings.Join(b.restore(o).Notes, "\n"); strings.Contains(notes, `"placed" in vhost "/" differs`) {
			t.Errorf("a repeat says: %s", notes)
		}
	})
}

// Others fill the queue after the restore has found room in it.
func TestRestorePushesOutNothingThatComesMeanwhile(t *testing.T) {
	for _, c := range []struct {
		args        rabbit.Table
		tight, wide string
	}{
		{nil, `{"max-length":4}`, `{"max-length":5}`},
		{nil, `{"max-length-bytes":49}`, `{"max-length-bytes":50}`},
		{rabbit.Table{"x-queue-type": "stream"}, `{"max-length-bytes":209}`, `{"max-length-bytes":210}`},
	} {
		t.Run(c.tight, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := serving(t, 1, 1).Nodes[0]
				ch := n.channel()
				declareQueue(t, ch, "q", c.args)
				publishSized(t, ch, "q", 0, 3, 10)
				b := tool{node: n, dir: t.TempDir()}
				b.create()
				_, err := ch.QueueDelete("q", false, false, false)
				must(t, err)
				n.putPolicy("cap", "^q$", 0, c.tight)
				crowded := tool{n, b.dir, nth(1, stepIs(snap.StepWrite), func(snap.RestoreRequest) { publishSized(t, ch, "q", 7, 9, 10) })}
				r, err := crowded.tryRestore(t.Context(), backup.RestoreOptions{})
				must(t, err)
				says(t, r.Failures, "would push other messages out")
				n.putPolicy("cap", "^q$", 0, c.wide)
				b.restore(backup.RestoreOptions{})
				if all := n.peekAll("/", "q"); len(all) != 5 || all[0].Body[0] != '7' {
					t.Errorf("the queue has %v", all)
				}
			})
		})
	}
}

func TestRestoreNamesATransientQueueFirst(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		ch := n.channel()
		_, err := ch.QueueDelete("q", false, false, false)
		must(t, err)
		_, err = ch.QueueDeclare("q", false, false, false, false, nil)
		must(t, err)
		r, said := b.foretold(backup.RestoreOptions{})
		says(t, said, "a transient queue has its name")
		says(t, r.Failures, fmt.Sprint(r.Queues[0].Name))
		_, err = ch.QueueDelete("q", false, false, false)
		must(t, err)
		b.restore(backup.RestoreOptions{})
		n.holdsNumbers("q", 0, 3)
	})
}
