package simulation

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
)

// What a restore does to the queues, shovels and backups of a successor that has begun to work.

func (n *Node) putTransfer(component, name, value string) {
	n.c.t.Helper()
	must(n.c.t, order(n, admin.SetParameter, admin.ParameterChange{VHost: "/", Component: component, Name: name, Value: value}))
}

func sendThree(t *testing.T, ch *rabbit.Channel, exchange string, headers rabbit.Table) {
	for i := range 3 {
		m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Headers: headers, Body: fmt.Append(nil, i)}
		d, err := ch.PublishWithDeferredConfirm(exchange, "", false, false, m)
		must(t, err)
		if !d.Wait() {
			t.Fatalf("message %d was nacked", i)
		}
	}
}

func TestIncompleteRestoreMakesNoSuccessor(t *testing.T) {
	for _, how := range []string{"missing file", "skip", "earlier backup"} {
		t.Run(how, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				lost := serving(t, 1, 1)
				b := tool{node: lost.Nodes[0], dir: t.TempDir()}
				var o backup.RestoreOptions
				empty := b.create().ID
				lost.fill(b.node, "q", 3)
				full := b.create().ID
				lost.close()

				b.node = serving(t, 2, 1).Nodes[0]
				switch how {
				case "missing file":
					files, err := filepath.Glob(filepath.Join(b.dir, "data", "*"))
					must(t, err)
					must(t, os.Remove(files[0]))
				case "skip":
					b.node.c.fill(b.node, "q", 1)
					o.IfNotEmpty = backup.Skip
				default:
					o.ID = empty
				}
				_, err := b.tryRestore(t.Context(), o)
				must(t, err)
				b.create()
				_, err = b.tryRestore(t.Context(), backup.RestoreOptions{})
				if !errors.As(err, new(*backup.SelectionError)) || !strings.Contains(err.Error(), "--id "+full) {
					t.Fatalf("the restore does not ask for backup %s: %v", full, err)
				}
			})
		})
	}
}
