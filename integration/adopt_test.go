package integration

import (
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
	"warren/integration/cluster"
)

// takeOver is the move of an application from an old cluster to Warren. The consumer of queue "short" keeps up; that of "long" lags on demand.
type takeOver struct {
	*movingLoad
	c                       *cluster.Cluster
	old, management, warren []string
	lag                     atomic.Bool
}

const everywhereInSync = `{"ha-mode":"all","ha-sync-mode":"automatic"}`

func newTakeOver(t *testing.T, nodes int, old, management []string) *takeOver {
	o := &takeOver{c: cluster.Start(t, nodes), old: old, management: management}
	for i := range nodes {
		o.warren = append(o.warren, o.c.URI(i+1))
	}
	onChannel(t, old[0], func(ch *amqp.Channel) error {
		return firstOf(ch.ExchangeDeclare("shop", "topic", true, false, false, false, nil), boundQueue(ch, "short", "order.*"), boundQueue(ch, "long", "#"))
	})
	o.movingLoad = startMovingLoad(t, old)
	o.consume("short", func() bool { return false })
	o.consume("long", o.lag.Load)
	o.flows("the start", "short", "long")
	return o
}

func onChannel(t *testing.T, uri string, f func(*amqp.Channel) error) {
	t.Helper()
	conn, ch := channelTo(t, uri)
	defer conn.Close()
	if err := f(ch); err != nil {
		t.Fatal(err)
	}
}

func boundQueue(ch *amqp.Channel, name, key string) error {
	_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-max-length": int32(10_000_000)})
	return firstOf(err, ch.QueueBind(name, key, "shop", false, nil))
}

// try runs the command below a heading of docs/migrating/adopt.md.
func (o *takeOver) try(heading, more string) (string, error) {
	commands, _ := session(o.t, "docs/migrating/adopt.md", "## "+heading)
	line := regexp.MustCompile(`amqp://.*`).ReplaceAllString(commands[0], strings.Join(o.old, " ")+" --management "+strings.Join(o.management, ","))
	out, err := o.c.Shell("exec bin/" + line + " -n " + o.c.Name(1) + " " + more).CombinedOutput()
	o.t.Logf("$ %s %s\n%s", line, more, out)
	return string(out), err
}

func (o *takeOver) does(heading, want string) {
	o.t.Helper()
	if out, err := o.try(heading, ""); err != nil || !strings.Contains(out, want) || strings.Contains(out, "guest:guest") {
		o.t.Fatalf("%s: %v; want %q", heading, err, want)
	}
}

func (o *takeOver) refuses(heading, more, want string) {
	o.t.Helper()
	if out, err := o.try(heading, more); err == nil || !strings.Contains(out, want) {
		o.t.Fatalf("%s: %v; want a refusal with %q", heading, err, want)
	}
}

func (o *takeOver) await(what string, f func(info.Adoption) bool) {
	o.t.Helper()
	cluster.Eventually(o.t, 2*hang, what, func() bool {
		var all []info.Adoption
		return getJSON(o.t, o.c.HTTPAddress(1)+"/api/adoptions", &all) && len(all) == 1 && f(all[0])
	})
}

func (o *takeOver) standBeside() {
	o.does("1. Inspect the old cluster", "old cluster: 2 queues")
	o.does("3. Point the clients to Warren", "Nothing is being adopted")
	o.does("2. Start passing clients through", "created")
	o.does("2. Start passing clients through", "there already")
	o.await("five clients are left", func(a info.Adoption) bool { return a.Old.Clients == 5 })
	o.refuses("4. Cut over", "", "clients left on the old cluster: 5")
	o.point(o.warren)
	o.await("all clients are passed through", func(a info.Adoption) bool { return a.Old.Clients == 0 && a.Old.Passed == 5 })
	o.does("3. Point the clients to Warren", "0 clients left, 5 through Warren")
	o.refuses("5. Finish", "", "passes through")
	if out := o.c.Ctl(1, "export_definitions", "-") + o.c.Ctl(1, "list_parameters") + o.c.Log(1); strings.Contains(out, "guest:guest") {
		o.t.Errorf("the password is shown:\n%s", out)
	}
	o.flows("pointing the clients to Warren", "short", "long")
}

// move runs f while queue "long" has a backlog, and returns the longest time without a confirm.
func (o *takeOver) move(what string, backlog int, f func()) time.Duration {
	o.t.Helper()
	if o.lag.Store(backlog > 0); backlog > 0 {
		o.flows("beginning to lag", "short")
		onChannel(o.t, o.warren[0], func(ch *amqp.Channel) error { publishNumbers(o.t, ch, "long", backlog); return nil })
	}
	o.flows("getting ready", "short")
	began := time.Now()
	f()
	what = fmt.Sprintf("MOVE %s with a backlog of %d, in %v", what, backlog, time.Since(began).Round(time.Millisecond))
	longest := o.flows(what, "short")
	o.lag.Store(false)
	o.flows("catching up", "short", "long")
	return longest
}

func (o *takeOver) forth() { o.does("4. Cut over", "served by Warren") }
func (o *takeOver) back()  { o.does("Roll back", "served by the old cluster") }

// changesFollow changes the topology at the home, and finds it so after a move.
func (o *takeOver) changesFollow(was, now string, move func()) {
	onChannel(o.t, o.warren[0], func(ch *amqp.Channel) error {
		return firstOf(boundQueue(ch, was, "news.#"), ch.QueueUnbind(was, "news.#", "shop", nil), boundQueue(ch, now, "news.#"))
	})
	move()
	onChannel(o.t, o.warren[0], func(ch *amqp.Channel) error {
		confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
		err := firstOf(ch.Confirm(false), ch.Publish("shop", "news.a", false, false, amqp.Publishing{}))
		<-confirms // in a cluster of RabbitMQ, a get may overtake the publish
		_, atNew, errNew := ch.Get(now, true)
		_, atOld, errOld := ch.Get(was, true)
		if !atNew || atOld {
			o.t.Errorf("a message for queue %s arrived there: %v; in %s, which was unbound: %v", now, atNew, was, atOld)
		}
		return firstOf(err, errNew, errOld)
	})
}

// finish also has a message arrive late in the old cluster.
func (o *takeOver) finish() {
	onChannel(o.t, o.old[0], func(ch *amqp.Channel) error { publishNumbers(o.t, ch, "first", 1); return nil })
	checkNumbers(o.t, o.c, "first", 1, 0)
	cluster.Eventually(o.t, hang, "nothing is left", func() bool { _, err := o.try("5. Finish", ""); return err == nil })
	o.refuses("2. Start passing clients through", "", "it is in use in Warren")
	o.flows("the end", "short", "long")
}

// TestAdoption follows docs/migrating/adopt.md under load, with another Warren as the old cluster.
func TestAdoption(t *testing.T) {
	t.Parallel()
	old := cluster.Start(t, 1)
	old.Ctl(1, "set_policy", "ha", ".", everywhereInSync)
	o := newTakeOver(t, 1, []string{old.URI(1)}, []string{old.HTTPAddress(1)})
	o.standBeside()
	o.changesFollow("first", "second", func() { o.move("to Warren", 2000, o.forth) })
	o.changesFollow("second", "third", func() { o.move("back", 2000, o.back) })
	o.changesFollow("third", "fourth", func() { o.move("to Warren", 0, o.forth) })
	o.does("2. Start passing clients through", "Warren serves these virtual hosts already")
	o.finish()
	old.Kill(1)
	o.flows("switching the old cluster off", "short", "long")
}
