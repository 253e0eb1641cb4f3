package simulation

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
)

// Restores into clusters that are in use: what they change there, and what they say first.

// foretold runs a dry run and then the restore. It returns what both have said before they changed any definition.
func (b tool) foretold(o backup.RestoreOptions) (r *backup.RestoreResult, said []string) {
	t := b.node.c.t
	t.Helper()
	var planned []string
	o.DryRun, o.OnObstacle = true, func(text string) { planned = append(planned, text) }
	o.OnChange = o.OnObstacle
	_, err := b.tryRestore(context.Background(), o)
	must(t, err)
	defined := false
	b.before = func(_ string, args any) {
		if d, ok := args.(admin.BackupDefinitions); ok && !d.DryRun {
			defined = true
		}
	}
	o.DryRun, o.OnObstacle = false, func(text string) {
		if !defined && slices.Contains(planned, text) {
			said = append(said, text)
		}
	}
	o.OnChange = o.OnObstacle
	r, err = b.tryRestore(context.Background(), o)
	must(t, err)
	return r, said
}

func (n *Node) putPolicy(name, pattern string, priority int, definition string) {
	n.c.t.Helper()
	must(n.c.t, order(n, admin.SetPolicy, info.Policy{
		VHost: "/", Name: name, Pattern: pattern, Priority: int64(priority), Definition: info.JSON(definition),
	}))
}

func TestRestoreForeseesWhatRulesDrop(t *testing.T) {
	for want, args := range map[string]rabbit.Table{
		"max-length-bytes is 15, so it drops the oldest 2 of its 3": nil,
		"max-length-bytes is 15, so it drops the oldest 2 of":       {"x-queue-type": "stream"},
		"max-age in seconds is 600, so it drops the oldest 2 of":    {"x-queue-type": "stream", "x-max-age": "10m"},
		"3 of its 3 messages have expired":                          {"x-message-ttl": 600_000},
	} {
		t.Run(want, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := serving(t, 1, 1)
				b := tool{node: c.Nodes[0], dir: t.TempDir()}
				declareQueue(t, b.node.channel(), "q", args)
				publishSized(t, b.node.channel(), "q", 0, 3, 10)
				b.create()
				c.close()
				time.Sleep(time.Hour)
				b.node = serving(t, 2, 1).Nodes[0]
				if strings.Contains(want, "bytes") {
					b.node.putPolicy("cap", "^q$", 0, `{"max-length-bytes":15}`)
				}
				for _, dryRun := range []bool{true, false} {
					var said []string
					b.restore(backup.RestoreOptions{DryRun: dryRun, AllowOverflow: strings.Contains(want, "bytes"), OnObstacle: func(text string) { said = append(said, text) }})
					says(t, said, want)
				}
			})
		})
	}
}
