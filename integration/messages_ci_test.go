//go:build ci

package integration

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"regexp"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

const messagesPage = "operating/messages.md"

// TestMessagesPage runs the page's commands. They must print what the page says, but for ids, ages and times.
func TestMessagesPage(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	harness.DeadLetters(t, c)
	e := &examples{t: t, here: c, dir: t.TempDir()}
	ids, ages := regexp.MustCompile(`\d+-\d+-\d+`), regexp.MustCompile(` (\d+[hms])+ |\d\d:\d\d:\d\d`)
	plain := func(text string) string {
		return strings.Join(strings.Fields(ages.ReplaceAllString(ids.ReplaceAllString(text, "ID"), " AGE ")), " ")
	}
	id, all, archive := "", "", ""
	for _, step := range strings.Split(strings.Join(blocksOfThePages(t)[messagesPage], ""), "$ ")[1:] {
		command, want, _ := strings.Cut(step, "\n")
		if strings.Contains(command, "old.jsonl") {
			archive += strings.Replace(command, "--older-than 7d", "--limit 3", 1) + "\n"
		}
		got := e.shell(ids.ReplaceAllString(command, id))
		id, all = cmp.Or(id, ids.FindString(got)), all+got
		if want != "" && plain(got) != plain(want) {
			t.Errorf("%s prints\n%swant\n%s", command, got, want)
		}
	}
	harness.HasAll(t, plain(all), "header tenant other", "finished parked 1000 moved", "No move, deletion or replay is running")
	for queue, messages := range map[string]int{"dead": 1999, "invoices": 2000, "parked": 1000} {
		harness.Holds(t, c, queue, messages)
	}
	e.shell(archive, "3 exported", "3 deleted, 0 skipped")
	e.shell("rabbitmq-queues peek orders 1", "4711-A")
	e.shell("warren messages delete dead --yes --id "+id+" || echo status $?", "not in the queue", "status 65")
	e.shell("warren messages delete dead --yes --id '' || echo status $?", "not the id", "status 64")
	e.shell("timeout --foreground --preserve-status -s INT 2 warren messages move parked --to dead --rate 1 --yes || echo status $?", "cancelled", "status 75")
	e.shell("rabbitmqctl delete_queue orders; warren messages move dead --back --yes || echo status $?", "'orders' does not exist", "status 69")
}

func TestExportAndImportKeepEverything(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	e := &examples{t: t, here: c, dir: t.TempDir()}
	_, ch := harness.DialChannel(t, c, 1)
	harness.DeclareWith(t, ch, "from", amqp.Table{"x-queue-type": "stream"})
	harness.DeclareWith(t, ch, "to", nil)
	harness.DeclareWith(t, ch, "narrow", amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	bodies := [][]byte{[]byte("\x1b[2Jtext"), make([]byte, 17<<20), {}} // the second is larger than a request
	_, _ = rand.Read(bodies[1])                                         // it cannot fail
	for _, body := range bodies {
		if err := ch.Publish("", "from", false, false, amqp.Publishing{Body: body, Headers: amqp.Table{"n\x1b": int16(5)}}); err != nil {
			t.Fatal(err)
		}
	}
	harness.Holds(t, c, "from", 3)
	if out := e.shell("warren messages list from; warren messages show from --limit 1", `\x1b[2Jtext`, "(binary)"); strings.Contains(out, "\x1b") {
		t.Errorf("the terminal gets %q", out)
	}
	e.shell("warren messages delete from --limit 1 --yes || echo status $?", "is a stream", "status 69")
	e.shell("warren messages export from > all; (head -1 all; echo '{}') | warren messages import to || echo status $?", "line 2", "status 65")
	e.shell("sed -n '1p;1p;3p' all | warren messages import narrow || echo status $?", "1 of 3 imported", "these lines: 2-3", "status 69")
	e.shell("warren messages import to < all", "3 of 3 imported")
	for i, body := range bodies {
		if d, _, err := ch.Get("to", true); err != nil || !bytes.Equal(d.Body, body) || d.Headers["n\x1b"] != int16(5) || d.RoutingKey != "from" {
			t.Errorf("message %d has %d bytes, key %q and headers %#v; %v", i, len(d.Body), d.RoutingKey, d.Headers, err)
		}
	}
}
