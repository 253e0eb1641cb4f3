package harness

import (
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/integration/cluster"
)

// TakeOver is the move of an application from an old cluster to Warren. The consumer of queue "short" keeps up; that of "long" lags on demand.
type TakeOver struct {
	*MovingLoad
	Cluster                 *cluster.Cluster
	Old, Management, Warren []string
	lag                     atomic.Bool
}

const EverywhereInSync = `{"ha-mode":"all","ha-sync-mode":"automatic"}`

func NewTakeOver(t *testing.T, nodes int, old, management []string) *TakeOver {
	o := &TakeOver{Cluster: cluster.Start(t, nodes), Old: old, Management: management}
	for i := range nodes {
		o.Warren = append(o.Warren, o.Cluster.URI(i+1))
	}
	OnChannel(t, old[0], func(ch *amqp.Channel) error {
		return FirstOf(ch.ExchangeDeclare("shop", "topic", true, false, false, false, nil), BoundQueue(ch, "short", "order.*"), BoundQueue(ch, "long", "#"))
	})
	o.MovingLoad = startMovingLoad(t, old)
	o.consume("short", func() bool { return false })
	o.consume("long", o.lag.Load)
	o.Flows("the start", "short", "long")
	return o
}

// Try runs the command below a heading of docs/migrating/adopt.md.
func (o *TakeOver) Try(heading, more string) (string, error) {
	commands, _ := Session(o.T, "docs/migrating/adopt.md", "## "+heading)
	line := regexp.MustCompile(`amqp://.*`).ReplaceAllString(commands[0], strings.Join(o.Old, " ")+" --management "+strings.Join(o.Management, ","))
	out, err := o.Cluster.Shell("exec bin/" + line + " -n " + o.Cluster.Name(1) + " " + more).CombinedOutput()
	o.T.Logf("$ %s %s\n%s", line, more, out)
	return string(out), err
}

func (o *TakeOver) Does(heading, want string) {
	o.T.Helper()
	if out, err := o.Try(heading, ""); err != nil || !strings.Contains(out, want) || strings.Contains(out, "guest:guest") {
		o.T.Fatalf("%s: %v; want %q", heading, err, want)
	}
}

func (o *TakeOver) Refuses(heading, more, want string) {
	o.T.Helper()
	if out, err := o.Try(heading, more); err == nil || !strings.Contains(out, want) {
		o.T.Fatalf("%s: %v; want a refusal with %q", heading, err, want)
	}
}

func (o *TakeOver) Await(what string, f func(info.Adoption) bool) {
	o.T.Helper()
	cluster.Eventually(o.T, 2*Hang, what, func() bool {
		var all []info.Adoption
		return GetJSON(o.T, o.Cluster.HTTPAddress(1)+"/api/adoptions", &all) && len(all) == 1 && f(all[0])
	})
}

func (o *TakeOver) StandBeside() {
	o.Does("1. Inspect the old cluster", "old cluster: 2 queues")
	o.Does("3. Point the clients to Warren", "Nothing is being adopted")
	o.Does("2. Start passing clients through", "created")
	o.Does("2. Start passing clients through", "there already")
	o.Await("five clients are left", func(a info.Adoption) bool { return a.Old.Clients == 5 })
	o.Refuses("4. Cut over", "", "clients left on the old cluster: 5")
	o.Point(o.Warren)
	o.Await("all clients are passed through", func(a info.Adoption) bool { return a.Old.Clients == 0 && a.Old.Passed == 5 })
	o.Does("3. Point the clients to Warren", "0 clients left, 5 through Warren")
	o.Refuses("5. Finish", "", "passes through")
	if out := o.Cluster.Ctl(1, "export_definitions", "-") + o.Cluster.Ctl(1, "list_parameters") + o.Cluster.Log(1); strings.Contains(out, "guest:guest") {
		o.T.Errorf("the password is shown:\n%s", out)
	}
	o.Flows("pointing the clients to Warren", "short", "long")
}

// Move runs f while queue "long" has a backlog, and returns the longest time without a confirm.
func (o *TakeOver) Move(what string, backlog int, f func()) time.Duration {
	o.T.Helper()
	o.lag.Store(backlog > 0)
	if backlog > 0 {
		o.Flows("beginning to lag", "short")
		OnChannel(o.T, o.Warren[0], func(ch *amqp.Channel) error { PublishNumbers(o.T, ch, "long", backlog); return nil })
	}
	o.Flows("getting ready", "short")
	began := time.Now()
	f()
	what = fmt.Sprintf("MOVE %s with a backlog of %d, in %v", what, backlog, time.Since(began).Round(time.Millisecond))
	longest := o.Flows(what, "short")
	o.lag.Store(false)
	o.Flows("catching up", "short", "long")
	return longest
}

func (o *TakeOver) Forth() { o.Does("4. Cut over", "served by Warren") }
func (o *TakeOver) Back()  { o.Does("Roll back", "served by the old cluster") }

// ChangesFollow changes the topology at the home, and finds it so after a move.
func (o *TakeOver) ChangesFollow(was, now string, move func()) {
	OnChannel(o.T, o.Warren[0], func(ch *amqp.Channel) error {
		return FirstOf(BoundQueue(ch, was, "news.#"), ch.QueueUnbind(was, "news.#", "shop", nil), BoundQueue(ch, now, "news.#"))
	})
	move()
	OnChannel(o.T, o.Warren[0], func(ch *amqp.Channel) error {
		confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
		err := FirstOf(ch.Confirm(false), ch.Publish("shop", "news.a", false, false, amqp.Publishing{}))
		<-confirms // in a cluster of RabbitMQ, a get may overtake the publish
		_, atNew, errNew := ch.Get(now, true)
		_, atOld, errOld := ch.Get(was, true)
		if !atNew || atOld {
			o.T.Errorf("a message for queue %s arrived there: %v; in %s, which was unbound: %v", now, atNew, was, atOld)
		}
		return FirstOf(err, errNew, errOld)
	})
}

// Finish also has a message arrive late in the old cluster.
func (o *TakeOver) Finish() {
	OnChannel(o.T, o.Old[0], func(ch *amqp.Channel) error { PublishNumbers(o.T, ch, "first", 1); return nil })
	CheckNumbers(o.T, o.Cluster, "first", 1, 0)
	cluster.Eventually(o.T, Hang, "nothing is left", func() bool { _, err := o.Try("5. Finish", ""); return err == nil })
	o.Refuses("2. Start passing clients through", "", "it is in use in Warren")
	o.Flows("the end", "short", "long")
}

// Interrupted begins a move, kills the command and has a fault happen in a phase, and runs the command again on another node.
func (o *TakeOver) Interrupted(verb, phase string, fault func(mover int)) {
	var before info.Adoption
	o.Await("no client is left", func(a info.Adoption) bool { before = a; return a.Old.Known && a.Old.Clients == 0 })
	mover := o.Cluster.Index(before.Node)
	logged := len(o.Cluster.Log(mover))
	first := o.Cluster.Shell("exec bin/warren adopt " + verb + " -n " + before.Node)
	if err := first.Start(); err != nil {
		o.T.Fatal(err)
	}
	o.Await("messages are being copied", func(a info.Adoption) bool { return a.Withheld > 0 && a.Moved > 1000 })
	_, _ = first.Process.Kill(), first.Wait()                                                                                     // it ends by the signal
	for began := time.Now(); !strings.Contains(o.Cluster.Log(mover)[logged:], "phase="+phase); time.Sleep(2 * time.Millisecond) { // a cut is short
		if time.Since(began) > 3*Hang {
			o.T.Fatalf("the move does not get to %s", phase)
		}
	}
	fault(mover)
	o.T.Log(o.Cluster.Ctl(mover%3+1, "adopt", verb))
}
