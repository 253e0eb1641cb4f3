//go:build ci

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/queue/selection"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// withQueues has a node with durable queues, of which "narrow" has room for 100 messages.
func withQueues(t *testing.T) (*examples, *amqp.Channel) {
	c := cluster.Start(t, 1)
	_, ch := harness.DialChannel(t, c, 1)
	harness.DeclareWith(t, ch, "q", nil)
	harness.DeclareWith(t, ch, "narrow", amqp.Table{"x-max-length": 100})
	return &examples{t: t, here: c, dir: t.TempDir()}, ch
}

func importing(count int, body, queue string) string {
	return fmt.Sprintf(`seq %d | sed 's/.*/{"body":"%s &"}/' | warren messages import %s`, count, body, queue)
}

func TestEmptyValuesTakeNoMessage(t *testing.T) {
	t.Parallel()
	e, _ := withQueues(t)
	e.shell(importing(5, "order", "q"))
	for _, name := range selection.Conditions() {
		if name == "source" {
			continue
		}
		for verb, more := range map[string][2]string{"delete": {}, "move": {"--to narrow", `,"to":"narrow"`}} {
			e.shell(fmt.Sprintf("warren messages %s q %s --%s '' --yes || echo status $?", verb, more[0], strings.ReplaceAll(name, "_", "-")), "status 64")
			status, text := harness.HTTPAPI(t, e.here, 1, "POST", "queues/%2F/q/messages/"+verb, fmt.Sprintf(`{"select":{%q:""}%s}`, name, more[1]))
			if status != 400 {
				t.Errorf("%s by an empty %s: %d %s", verb, name, status, text)
			}
		}
	}
	e.shell("warren messages delete q --header tenant= --yes", "0 deleted")
	e.shell("warren messages count q --message-id ''", "5")
	e.shell("warren messages move q --source '' --limit 2 --to narrow --yes", "2 moved")
	e.shell("warren messages delete q --without message-id --limit 1 --yes", "1 deleted")
	e.shell(`(warren messages export q; echo) | cut -d'"' -f4 | sed 's/^/--id=/' | xargs warren messages delete q --yes`, "2 deleted")
}

func TestNoToolPushesMessagesOutUnasked(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	harness.DeclareWith(t, ch, "unrouted", amqp.Table{"x-message-ttl": 2000, "x-dead-letter-exchange": "amq.fanout"})
	e.shell(importing(50, "repaired", "unrouted")+" || echo status $?", "no queue gets its dead letters", "status 69")
	e.shell(importing(90, "live", "narrow") + ";" + importing(20, "parked", "q"))
	e.shell(importing(50, "repaired", "narrow")+" || echo status $?", "room for 10 of the 50", "other 40", "--allow-overflow", "status 69")
	_, text := harness.HTTPAPI(t, e.here, 1, "POST", "queues/%2F/q/move", `{"to":"narrow"}`)
	harness.HasAll(t, text, `"moved":10`, `"stayed":10`, `"needs_allow_overflow":true`)
	e.shell("warren messages move q --to narrow --yes || echo status $?", "10 failed", "--allow-overflow", "status 69")
	e.shell("warren messages count narrow --body live", "90")
	e.shell("warren messages move q --to narrow --allow-overflow --yes;"+importing(5, "repaired", "narrow --allow-overflow"), "10 moved", "5 of 5")
	e.shell("warren messages count narrow --body live", "75")

	deliveries, err := ch.Consume("narrow", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	e.shell(importing(300, "drained", "narrow"), "300 of 300")
	for i := range 400 {
		select {
		case <-deliveries:
		case <-time.After(harness.Hang):
			t.Fatalf("the consumer has got %d of 400", i)
		}
	}
}

func TestMessagesAreShownAsApplicationsSeeThem(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	for _, m := range []amqp.Publishing{
		{Body: []byte(`"Zürich"`)}, {Body: []byte(`"Z\u00fcrich"`)}, {Body: []byte("a\u202eb"), Headers: amqp.Table{"\u2067": "\u202e"}},
		{Body: []byte("\x00\x53\x77\xc1\x06\x02\xa1\x01n\x54\x2f"), Type: "amqp-1.0"},
	} {
		if err := ch.Publish("", "q", false, false, m); err != nil {
			t.Fatal(err)
		}
	}
	harness.Holds(t, e.here, "q", 4)
	for _, verb := range []string{"list", "list --formatter json", "show --limit 9", "export"} {
		if out := e.shell("warren messages "+verb+" q", `a\u202eb`); strings.ContainsAny(out, "\u202e\u2067") {
			t.Errorf("%s prints %q", verb, out)
		}
	}
	e.shell("warren messages list q --text 47", `{"n":47}`)
	e.shell("warren messages count q --body Zürich", "1 more would match with --text")
	e.shell("warren messages delete q --body Zürich --yes", "1 deleted", "1 more would match with --text")
	e.shell("warren messages delete q --text Zürich --yes", "1 deleted")
}

func TestNoToolPushesMessagesOutOfADeadLetterQueue(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	for name, args := range map[string]amqp.Table{
		"passing": {"x-message-ttl": 0}, "lasting": {"x-message-ttl": 3_600_000}, "rejecting": {"x-max-length": 2, "x-overflow": "reject-publish-dlx"},
	} {
		args["x-dead-letter-exchange"], args["x-dead-letter-routing-key"] = "", "narrow"
		harness.DeclareWith(t, ch, name, args)
	}
	harness.DeclareWith(t, ch, "sink", amqp.Table{"x-message-ttl": 0})
	e.shell(importing(90, "live", "narrow") + ";" + importing(30, "parked", "q"))
	e.shell(importing(50, "repaired", "passing")+" || echo status $?", "room for 10 of the 50", "fill queue 'narrow'", "status 69")
	e.shell(importing(50, "repaired", "rejecting")+" || echo status $?", "2 of 50", "status 69")
	e.shell(importing(50, "repaired", "lasting"), "50 of 50")
	for _, yes := range []string{"", "--yes"} {
		e.shell("warren messages move q --to sink "+yes+" || echo status $?", "30: queue 'sink' drops", "status 69")
		e.shell("warren messages move q --to rejecting "+yes+" || echo status $?", "30: queue 'rejecting' is full", "status 69")
		e.shell("warren messages move q --to passing "+yes+" || echo status $?", "20: the dead letters", "--allow-overflow", "status 69")
	}
	harness.Holds(t, e.here, "narrow", 100)
	e.shell("warren messages count narrow --body live", "90")
	e.shell("warren messages move q --to passing --allow-overflow --yes", "20 moved")
}

func TestUpgradeAndRestoreMindWhatConsumersHold(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	e.shell(importing(5, "held", "narrow"))
	for range 5 {
		if _, got, err := ch.Get("narrow", false); !got {
			t.Fatalf("the queue gives no message: %v", err)
		}
	}
	e.shell(importing(98, "live", "narrow") + "; warren backup create saved")
	e.shell("warren cluster upgrade --dir "+e.here.Dir+" --binary $(command -v warren) || echo status $?", "up to 3 messages", "--allow-overflow", "status 69")
	e.shell("rabbitmqctl delete_queue narrow; warren backup restore saved; rabbitmqctl why narrow", "103 restored", "max-length is raised by 103 ")
}

func TestUpgradeNamesTransientMessages(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	for name, exclusive := range map[string]bool{"fleeting": false, "empty": false, "own": true} {
		if _, err := ch.QueueDeclare(name, false, false, exclusive, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	e.shell(importing(5, "a", "q") + ";" + importing(6, "b", "fleeting") + ";" + importing(7, "c", "own"))
	e.shell(`echo '{"properties":{"delivery_mode":2},"body":"x"}' | warren messages import q`)
	upgrade := "warren cluster upgrade --dir " + e.here.Dir + " --binary $(command -v warren)"
	e.shell(upgrade+" || echo status $?", "up to 11 messages", "up to 7 messages", "--discard-transient", "status 69")
	harness.Holds(t, e.here, "q", 6)
	e.shell(upgrade+" --discard-transient", "Warning: up to 11 messages")
	harness.Holds(t, e.here, "q", 1)
	e.shell(upgrade, "all nodes run")
}
