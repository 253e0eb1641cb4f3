//go:build ci

package simulation

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup"
	"warren/dataplane/broker/config"
	snap "warren/dataplane/mirror/snapshot"
)

func TestRestoreByVHostOverrulesTheDefaults(t *testing.T) {
	parsed, _, err := config.Parse("", []byte("default_users.ci.password = first\ndefault_policies.operator.short.max_length = 2\n"))
	must(t, err)
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(n *Node, _ *rabbit.Channel) {
			n.c.fill(n, "q", 5)
			must(t, n.importFile([]byte(`{"vhosts":[{"name":"shop"}],"users":[{"name":"ci","password":"later","tags":[]}],
				"queues":[{"vhost":"shop","name":"cart","durable":true}],
				"permissions":[{"user":"ci","vhost":"shop","configure":"","write":"","read":".*"},
				{"user":"ci","vhost":"/","configure":"","write":"","read":"q"}]}`)))
		})
		b.node = serving(t, 3, 1, func(c *config.Config) { c.VHostDefaults = parsed.VHostDefaults }).Nodes[0]
		for _, step := range [][2]string{{"shop", ".*"}, {"/", "q"}} {
			b.restore(backup.RestoreOptions{Selection: backup.Selection{VHosts: step[:1]}})
			s := b.node.metadataNow()
			if p, ok := s.Permission("ci", "/"); !ok || p.Read != step[1] {
				t.Errorf("after the restore of %s, ci has %+v in /", step[0], p)
			}
			if u, ok := s.User("ci"); !ok || !u.CheckPassword("later") {
				t.Errorf("after the restore of %s, ci lacks the backup's password", step[0])
			}
		}
		b.node.holdsNumbers("q", 0, 5)
	})
}

func TestRestoreStopsBeforeItsOwnLimitDrops(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := afterLoss(t, func(n *Node, _ *rabbit.Channel) { n.c.fill(n, "q", 5) })
		b.node.putPolicy("short", "^q$", 9, `{"max-length":2}`)
		b.node.c.fill(b.node, "q", 1)
		for _, dryRun := range []bool{true, false} {
			r, err := b.tryRestore(t.Context(), backup.RestoreOptions{DryRun: dryRun, IfNotEmpty: backup.Replace})
			must(t, err)
			says(t, r.Losses, "would drop the oldest 3 of its 5")
		}
		b.node.holdsNumbers("q", 0, 1)
		b.node.putPolicy("short", "^q$", 9, `{"max-length":5}`)
		b.restore(backup.RestoreOptions{})
		b.node.holdsNumbers("q", 0, 5)
	})
}

// The cut takes more of a busy queue than that ever held at once.
func TestRestoreOfAFullQueueIsNoOverflow(t *testing.T) {
	for key, limit := range map[string]int{"x-max-length": 3, "x-max-length-bytes": 300} {
		t.Run(key, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := serving(t, 1, 1).Nodes[0]
				ch := n.channel()
				declareQueue(t, ch, "q", rabbit.Table{key: limit})
				publishSized(t, ch, "q", 0, 3, 100)
				more := func(snap.MarkRequest) { publishSized(t, ch, "q", 3, 5, 100) }
				b := tool{n, t.TempDir(), nth(1, func(snap.MarkRequest) bool { return true }, more)}
				b.create()
				b.node = serving(t, 2, 1).Nodes[0]
				if r := b.restore(backup.RestoreOptions{}); len(r.Overflows) > 0 {
					t.Errorf("the account is %+v, with %q", r.Queues, r.Overflows)
				}
				b.node.holdsNumbers("q", 0, 5)
			})
		})
	}
}
