package simulation

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
)

// inUse is a cluster that goes on after its backup, and into which random parts of that are restored.
type inUse struct {
	t     *testing.T
	rng   *rand.Rand
	tool  tool
	ch    *rabbit.Channel
	next  int      // the number of the next message; no two have the same
	saved contents // at the newest backup
}

// The queues of such a cluster. Those that lead to "target" do so by dead letters.
var usedQueues = map[string]rabbit.Table{
	"plain": nil, "voted": {"x-queue-type": "quorum"}, "short": {"x-max-length": 12}, "small": {"x-max-length-bytes": 1200},
	"refusing": {"x-max-length": 12, "x-overflow": "reject-publish"}, "target": {"x-max-length": 25},
	"log":   {"x-queue-type": "stream", "x-max-age": "1D", "x-max-length-bytes": 1 << 20},
	"retry": {"x-message-ttl": 60_000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"},
}

func restoreIntoUse(t *testing.T, rng *rand.Rand) {
	c := serving(t, rng.Uint64(), oneOf(rng, 1, 3))
	n := c.Nodes[0]
	u := &inUse{t: t, rng: rng, tool: tool{node: n, dir: t.TempDir()}, ch: n.channel()}
	must(t, setPolicy(n, mirrored))
	must(t, order(n, admin.AddUser, admin.Credentials{Name: "app", Password: "secret"}))
	must(t, order(n, admin.SetPermissions, info.Permission{User: "app", VHost: "/", Read: ".*"}))
	for range 2 { // the second backup refers to the first
		u.publish()
		n.putTransfer("shovel", "copy", `{"src-uri":"amqp://","src-queue":"log","dest-uri":"amqp://","dest-queue":"copied",
			"src-consumer-args":{"x-stream-offset":"first"}}`)
		n.putTransfer("shovel", "follow", `{"src-uri":"amqp://","src-exchange":"amq.fanout","dest-uri":"amqp://","dest-queue":"target"}`)
		time.Sleep(3 * time.Second) // the shovel notes its position
		u.saved = n.contents()
		u.tool.create()
	}
	u.rehearse()
	for range 8 {
		u.goOn()
		u.restore(u.options())
	}
	c.close()
}

func (u *inUse) names() []string { return slices.Sorted(maps.Keys(usedQueues)) }

// publish gives each queue a few messages, which it may refuse.
func (u *inUse) publish() {
	for _, name := range u.names() {
		declareQueue(u.t, u.ch, name, usedQueues[name])
		for range 1 + u.rng.IntN(5) {
			u.next++
			m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Appendf(nil, "%-100d", u.next)}
			d, err := u.ch.PublishWithDeferredConfirm("", name, false, false, m)
			must(u.t, err)
			d.Wait()
		}
	}
}

// goOn is what happens in the cluster between two restores. In its end nothing is about to expire.
func (u *inUse) goOn() {
	if u.rng.IntN(2) == 0 {
		u.publish()
	}
	for _, name := range u.names() {
		if u.rng.IntN(3) == 0 {
			_, err := u.ch.QueueDelete(name, false, false, false)
			must(u.t, err)
		}
	}
	if u.rng.IntN(3) == 0 { // they may be gone already
		_ = order(u.tool.node, admin.DeleteUser, admin.ObjectName{Name: "app"})
		_ = order(u.tool.node, admin.ClearParameter, admin.ParameterName{VHost: "/", Component: "shovel", Name: oneOf(u.rng, "copy", "follow")})
	}
	time.Sleep(61 * time.Second)
}

func (u *inUse) options() (o backup.RestoreOptions) {
	o.IfNotEmpty = oneOf(u.rng, backup.Refuse, backup.Append, backup.Append, backup.Replace, backup.Skip)
	o.DryRun, o.AllowOverflow = u.rng.IntN(5) == 0, u.rng.IntN(5) == 0
	if u.rng.IntN(2) == 0 {
		o.Queue = oneOf(u.rng, append(u.names(), "never")...)
		o.ToQueue = oneOf(u.rng, "", "", fmt.Sprint("second ", u.next))
	}
	return o
}

// restore may be interrupted once. Whatever it does, it must not cost the cluster a message that it was not told to
// give up, and a queue without limits whose report is clean has all that the backup has.
func (u *inUse) restore(o backup.RestoreOptions) {
	n := u.tool.node
	before, interrupted := n.contents(), !o.DryRun && u.rng.IntN(2) == 0
	if interrupted {
		ctx, kill := context.WithCancel(context.Background())
		var left atomic.Int64
		left.Store(1 + u.rng.Int64N(60))
		_, err := tool{n, u.tool.dir, func(string, any) {
			if left.Add(-1) == 0 {
				kill()
			}
		}}.tryRestore(ctx, o)
		kill()
		n.c.Note(fmt.Sprintf("a restore that may be interrupted: %v", err))
	}
	r, err := u.tool.tryRestore(context.Background(), o)
	n.c.Note(fmt.Sprintf("restore %+v, %q, dry run %t, overflow %t: %v", o.Selection, o.IfNotEmpty, o.DryRun, o.AllowOverflow, err))
	after := n.contents()
	if (o.DryRun || err != nil && !interrupted) && !reflect.DeepEqual(before, after) {
		n.c.t.Errorf("a restore that was refused, or a dry run, has changed the messages\n%+v: %v", o, err)
	}
	for name, held := range before {
		if gone := absentFrom(after[name], held); len(gone) > 0 && o.IfNotEmpty != backup.Replace && !o.AllowOverflow {
			n.c.t.Errorf("a restore has pushed messages out\n%+v: %q lacks %q", o, name, gone)
		}
	}
	if err != nil || o.DryRun || len(r.Losses)+len(r.Failures) > 0 {
		return
	}
	for _, q := range r.Queues {
		from := q.Name.Name
		if o.ToQueue != "" {
			from = o.Queue
		}
		missing := absentFrom(after[[2]string{"/", q.Name.Name}], u.saved[[2]string{"/", from}])
		if q.Unaccounted() > 0 || !r.Resumed && len(missing) > 0 && (from == "plain" || from == "voted") {
			n.c.t.Errorf("a restore reports no loss, and lacks messages\n%+v: %+v lacks %q", o, q, missing)
		}
	}
}

func absentFrom(held, wanted []admin.PeekedMessage) []string {
	var numbers []string
	for _, m := range wanted {
		numbers = append(numbers, numberOf(m))
	}
	return lacks(held, 0, numbers)
}

func (u *inUse) rehearse() {
	empty := serving(u.t, u.rng.Uint64(), 1)
	defer empty.close()
	dir, err := archive.Open(u.tool.dir)
	must(u.t, err)
	defer dir.Close()
	r, err := backup.Rehearse(context.Background(), dir, backup.RehearseOptions{
		Start: func(context.Context, *archive.Backup) (backup.Dial, error) {
			return tool{node: empty.Nodes[0]}.dial, nil
		},
	})
	must(u.t, err)
	if len(r.Losses)+len(r.Failures) > 0 {
		empty.t.Errorf("a rehearsal reports losses\n%s", strings.Join(slices.Concat(r.Losses, r.Failures), "\n"))
	}
}
