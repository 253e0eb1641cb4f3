//go:build ci

package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// persistentLines is a shell command that imports persistent messages with the bodies "TEXT 1" and so on.
func persistentLines(count int, text, arguments string) string {
	return fmt.Sprintf(`seq %d | sed 's/.*/{"properties":{"delivery_mode":2},"body":"%s &"}/' | warren messages import %s;`, count, text,
		arguments)
}

// lacks fails the test if a text has one of the words.
func lacks(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if strings.Contains(text, word) {
			t.Errorf("%q is in:\n%s", word, text)
		}
	}
}

func TestManualsReplay(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	e.unused, e.words = blocksOfThePages(t), strings.NewReplacer()
	harness.DeclareWith(t, ch, "jobs", nil)
	e.shell(`echo '{"properties":{"delivery_mode":2,"message_id":"o5"},"body":"invoice"}' | warren messages import jobs;` +
		persistentLines(2, "job", "jobs"))
	e.shell("rabbitmqctl purge_queue jobs;"+e.take(mistakesPage, 0), "3         purged", "purged   no        7     invoice", "3 replayed")

	// The limit lies between the free space and the size of the disk.
	e.shell(fmt.Sprintf("rabbitmqctl set_disk_free_limit $(( ($(stat -f -c '(%%a+%%b)*%%S' %s)) / 2 ))", e.here.DataDir(1)))
	harness.ComesToHave(t, func() string { return e.shell("rabbitmq-diagnostics check_local_alarms || echo alarmed") }, "alarmed")
	e.shell("rabbitmqctl purge_queue jobs", "3 purged. To undo", "Only a part of them is kept")
}

func TestHintUndoesExactlyItsPurge(t *testing.T) {
	t.Parallel()
	e, _ := withQueues(t)
	const queue = `-p 'my shop' -- "-it's"`
	e.shell(`rabbitmqctl add_vhost 'my shop'; rabbitmqctl set_permissions -p 'my shop' guest '.*' '.*' '.*'`)
	harness.HTTPAPI(t, e.here, 1, "PUT", "queues/my%20shop/-it's", `{"durable":true}`)
	e.shell(persistentLines(3, "earlier", queue) + "rabbitmqctl purge_queue " + queue + "; sleep 1.5")
	out := e.shell(persistentLines(5, "order", queue)+"rabbitmqctl purge_queue "+queue+" 2>&1 >/dev/null", "5 purged. To undo: ",
		"--for-good")
	_, hint, _ := strings.Cut(out, "To undo: ")
	hint, _, _ = strings.Cut(hint, "\n")
	e.shell(hint, "5 would be replayed", "Nothing was changed")
	e.shell(strings.Replace(hint, " replay ", " replay --yes --limit 2 ", 1), "2 replayed")
	e.shell(strings.Replace(hint, " replay ", " replay --yes --limit 9 ", 1), "3 replayed, 2 skipped", "--again")
	lacks(t, e.shell("warren messages list "+queue, "order 1", "order 5"), "earlier")
	e.shell("warren messages list -p 'my shop' --removed purged", "queue", "-it's", "yes", "earlier 3")
	e.shell("warren messages tasks "+queue, "3 replayed")
	harness.ComesToHave(t, func() string {
		_, events := harness.HTTPAPI(t, e.here, 1, "GET", "events?kind=messages", "")
		return events
	}, "replay of the removed messages of queue")

	// Nothing is kept of transient messages, under the policy none, or with --for-good.
	lacks(t, e.shell(importing(2, "transient", "q")+"; rabbitmqctl purge_queue q", "Messages purged: 2"), "undo")
	e.shell(persistentLines(4, "card", "q")+"warren messages delete q --body 'card 1' --yes",
		"To undo: warren messages replay q --removed deleted")
	e.shell("warren messages export q --removed any | warren messages import narrow", "1 of 1 imported",
		"Acknowledged messages of 'q' are not kept")
	lacks(t, e.shell("warren messages delete q --body 'card 2' --for-good --yes; warren messages list q --removed any",
		"No message matches"), "undo")
	lacks(t, e.shell("rabbitmqctl purge_queue q --for-good; warren messages list q --removed any", "purged: 2", "No message matches"),
		"undo")
	e.shell(`rabbitmqctl set_policy none '^q$' '{"keep-removed":"none"}'`)
	lacks(t, e.shell(persistentLines(1, "card", "q")+"rabbitmqctl purge_queue q"), "undo")
	e.shell("warren messages count q --removed purged || echo status $?", "unknown: the policy key keep-removed is none", "status 69")

	for arguments, want := range map[string]string{
		"count narrow --removed any --since 2d":            "older than the keeping time",
		"count narrow --removed acknowledged":              "only while the policy key keep-removed is all",
		"count narrow --removed any --since 1m --until 2m": "is later than --until",
		"count narrow --removed any --since 2999-01-01":    "lies in the future",
		"count narrow --since 1m":                          "say with --removed",
		"count narrow --by removal":                        "only removed messages",
		"count '' --removed any":                           "name is empty",
		"count nowhere --removed any":                      "no queue 'nowhere'",
		"replay --removed any":                             "takes one queue",
		"replay narrow":                                    "say with --removed",
		"replay narrow --removed any --message-id ''":      "--message-id is empty",
		"forget nowhere --yes":                             "no queue 'nowhere'",
	} {
		e.shell("warren messages "+arguments+" || echo failed", want, "failed")
	}
}

func TestReplayRespectsRoomAlarmsAndOtherReplays(t *testing.T) {
	t.Parallel()
	e, _ := withQueues(t)
	e.shell(persistentLines(250, "job", "narrow --allow-overflow"))
	e.shell("warren messages count --removed any --by queue,removal", "150", "narrow", "maxlen")
	e.shell("warren messages replay narrow --removed maxlen --yes || echo status $?", "0 replayed, 0 skipped, 150 failed",
		"--allow-overflow", "status 69")
	// Each replayed message pushes another one out, and the replay must leave those alone.
	e.shell("warren messages replay narrow --removed maxlen --yes --allow-overflow", "150 replayed, 0 skipped, 0 failed")
	e.shell("warren messages list narrow --limit 1; warren messages count narrow --removed maxlen", "job 51", "300")

	e.shell("rabbitmqctl set_vm_memory_high_watermark absolute 1")
	harness.ComesToHave(t, func() string { return e.shell("rabbitmq-diagnostics check_local_alarms || echo alarmed") }, "alarmed")
	_, task := harness.HTTPAPI(t, e.here, 1, "POST", "queues/%2F/narrow/removed/replay",
		`{"removed":"maxlen","to":"q","again":true,"rate":20}`)
	harness.HasAll(t, task, `"state":"running"`, `"done":0`, "publishers are blocked")
	e.shell("warren messages replay narrow --removed any --to q --yes || echo status $?", "is replaying messages of queue 'narrow' already",
		"status 69")
	e.shell("rabbitmqctl set_vm_memory_high_watermark 0.4")
	harness.ComesToHave(t, func() string { return e.shell("warren messages list q") }, "job 1\n")
	e.shell("warren messages cancel narrow", "cancelled")
	e.shell("warren messages replay narrow --removed any --to q --yes", "150 replayed, 150 skipped")
}

func TestReplayKeepsLargeMessagesAndRestartsTheirExpiry(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	const size = 20 << 20
	harness.PublishBodies(t, e.here, 1, "q", 1, 2, size)
	e.shell("rabbitmqctl purge_queue q")
	if err := ch.Publish("", "q", false, false, amqp.Publishing{
		DeliveryMode: amqp.Persistent, Expiration: "3000", Body: []byte("brief"),
	}); err != nil {
		t.Fatal(err)
	}
	harness.ComesToHave(t, func() string { return e.shell("warren messages list q --removed expired") }, "brief")
	e.shell("warren messages export q --removed purged | wc -l", "2\n")
	e.shell("warren messages replay q --removed expired --to narrow --yes", "1 replayed")
	if d, _, err := ch.Get("narrow", true); err != nil || string(d.Body) != "brief" || d.RoutingKey != "q" || d.Expiration != "3000" {
		t.Errorf("the expired message is back as %+v: %v", d, err)
	}
	e.shell("warren messages replay q --removed purged --yes", "2 replayed")
	for _, want := range harness.Numbers(1, 2) {
		if d, _, err := ch.Get("q", true); err != nil || len(d.Body) != size || string(d.Body[:len(want)]) != want {
			t.Fatalf("message %s has %d bytes: %v", want, len(d.Body), err)
		}
	}
}

func TestRemovedMessagesOfOtherTenantsStayHidden(t *testing.T) {
	t.Parallel()
	e, ch := withQueues(t)
	e.shell(`rabbitmqctl add_user ada secret; rabbitmqctl set_user_tags ada management`)
	e.shell(`rabbitmqctl set_permissions ada '^q$' '^amq.default$' '^q$'`)
	asAda := func(verb, path, body string, status int, wanted ...string) string {
		t.Helper()
		got, text := harness.HTTPAPIAs(t, e.here, 1, "ada", "secret", verb, path, body)
		if got != status {
			t.Errorf("%s %s: %d %s", verb, path, got, text)
		}
		harness.HasAll(t, text, wanted...)
		return text
	}
	e.shell(persistentLines(1, "foreign", "narrow") + persistentLines(2, "earlier", "q") +
		"rabbitmqctl purge_queue narrow; rabbitmqctl purge_queue q")
	e.shell(persistentLines(1, "kept", "q")+"rabbitmqctl delete_queue q", "No disk space is freed", "--for-good")
	asAda("POST", "queues/%2F/q/removed/list", `{"removed":"any"}`, http.StatusNotFound)
	e.shell("warren messages replay q --removed any || true", "to replay into", "--to")
	harness.DeclareWith(t, ch, "q", nil)
	for i := range 3 {
		if err := ch.Publish("", "q", false, false, amqp.Publishing{
			DeliveryMode: amqp.Persistent, UserId: "guest", Body: fmt.Append(nil, "own ", i),
		}); err != nil {
			t.Fatal(err)
		}
	}
	harness.Holds(t, e.here, "q", 3)
	e.shell("rabbitmqctl purge_queue q")

	var bodies []string
	for more := ""; ; {
		var page struct {
			Messages []struct{ Payload string }
			Continue string
		}
		text := asAda("POST", "removed/%2F/list", `{"removed":"any","select":{"limit":2}`+more+`}`, http.StatusOK)
		if err := json.Unmarshal([]byte(text), &page); err != nil {
			t.Fatal(err)
		}
		for _, m := range page.Messages {
			bodies = append(bodies, m.Payload)
		}
		if more = fmt.Sprintf(`,"continue":%q`, page.Continue); page.Continue == "" {
			break
		}
	}
	if want := []string{"own 0", "own 1", "own 2"}; !slices.Equal(bodies, want) {
		t.Errorf("the user finds %q", bodies)
	}
	id := strings.TrimSpace(e.shell(`warren messages export q --removed purged --limit 1 --quiet | cut -d'"' -f4`))
	asAda("POST", "queues/%2F/q/removed/count", `{"removed":"any","select":{"id":"`+id+`"}}`, http.StatusOK, `"messages":0`)
	e.shell("warren messages show q --removed any --id "+id, "earlier 1", "purged")
	asAda("POST", "queues/%2F/narrow/removed/replay", `{"removed":"any","to":"q"}`, http.StatusUnauthorized)
	asAda("POST", "queues/%2F/q/removed/replay", `{"removed":"any"}`, http.StatusOK)
	harness.Holds(t, e.here, "q", 3)
	lacks(t, e.shell("warren messages export q", "own 2"), "user_id", "earlier")

	asAda("DELETE", "queues/%2F/q/removed", "", http.StatusOK)
	lacks(t, e.shell("warren messages list q --removed any", "earlier 2"), "own")
	lacks(t, e.shell("rabbitmqctl forget_deleted q; warren messages list --removed any", "foreign 1"), "earlier")
	e.shell("rabbitmqctl delete_queue narrow; rabbitmqctl delete_vhost / --for-good; warren messages list --removed any || true",
		"no vhost '/'")
}

func TestRemovedMessagesOutliveTheirNodesAndCopies(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	e := &examples{t: t, here: c, dir: t.TempDir()}
	place := func(queue string, nodes ...int) {
		var names []string
		for _, i := range nodes {
			names = append(names, fmt.Sprintf("%q", c.Name(i)))
		}
		c.Ctl(1, "set_policy", queue, "^"+queue+"$",
			`{"ha-mode":"nodes","ha-sync-mode":"automatic","ha-params":[`+strings.Join(names, ",")+`]}`)
	}
	place("mirrored", 2, 3)
	place("moved", 1, 2)
	for _, queue := range []string{"mirrored", "single"} {
		harness.DeclareQueue(t, c, 3, queue)
	}
	harness.DeclareQueue(t, c, 1, "moved")
	for _, queue := range []string{"mirrored", "moved"} {
		harness.MirrorsListed(t, c, 1, queue, 1)
	}
	for _, queue := range []string{"mirrored", "single", "moved"} {
		harness.PublishBodies(t, c, 1, queue, 1, 2000, 6)
		c.Ctl(1, "purge_queue", queue)
	}

	// Only the former copies have the purged messages.
	place("moved", 3)
	cluster.Eventually(t, harness.Hang, "the queue has moved", func() bool {
		nodes := harness.NodesOf(strings.Join(harness.QueueColumns(c, 1, "moved", "pid", "slave_pids"), " "))
		return slices.Equal(nodes, []string{c.Name(3)})
	})
	e.shell("warren messages replay moved --removed purged --yes -n "+c.Name(3), "2000 replayed")

	c.Signal(3, syscall.SIGSTOP)
	e.shell("warren messages count single --removed purged || echo status $?", c.Name(3)+" does not answer", "status 69")
	c.Kill(3)
	e.shell("warren messages replay mirrored --removed purged --yes", "2000 replayed")
	if got := harness.TakeReady(t, c, 1, "mirrored", 0); !slices.Equal(got, harness.Numbers(1, 2000)) {
		t.Errorf("the queue has %q", harness.Clipped(got))
	}

	// The node that was away obeys the order to forget, and the marks of the others count for its messages.
	e.shell("warren messages forget single --yes", "when they return: "+c.Name(3))
	c.StartNode(3)
	harness.Holds(t, c, "single", 0)
	e.shell("warren messages list single --removed purged -n "+c.Name(3), "No message matches")
	e.shell("warren messages replay mirrored --removed purged --yes -n "+c.Name(3), "0 replayed, 2000 skipped")
	e.shell("warren messages forget mirrored; warren messages forget mirrored --yes", "2000 would be forgotten", "2000 forgotten.")
}
