//go:build ci

package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/admin/messagefile"
	"warren/dataplane/queue/selection"
)

// TestSortingHistories plays an operator who moves and deletes messages by selection, beside a consumer.
func TestSortingHistories(t *testing.T) {
	playSeeds(t, plot{kind: queuesKind, nodes: 3, faults: 8, only: "single", sorting: true}, 3)
}

// begins starts a task on the messages of q, over HTTP.
func (n *Node) begins(verb, body string) (task selection.Task) {
	n.c.t.Helper()
	n.requestJSON("POST", "queues/%2F/q/messages/"+verb, body, &task)
	return task
}

// ends waits for a task, whose state, numbers and causes must have these texts.
func (n *Node) ends(task selection.Task, want ...string) selection.Task {
	n.c.t.Helper()
	n.c.Eventually(3*time.Minute, "the task ends", func() bool {
		n.requestJSON("GET", "queues/%2F/q/messages/tasks/"+task.ID, "", &task)
		return task.State != selection.Running
	})
	for _, text := range want {
		if got := fmt.Sprint(task.State, ": ", task.Summary(), task.Causes, task.Note); !strings.Contains(got, text) {
			n.c.t.Fatalf("the task is %s, want %s", got, text)
		}
	}
	return task
}

func (n *Node) lists(queue, conditions string) []messagefile.DisplayMessage {
	n.c.t.Helper()
	var answer struct{ Messages []messagefile.DisplayMessage }
	n.requestJSON("POST", "queues/%2F/"+queue+"/messages/list", `{"select":`+conditions+`}`, &answer)
	return answer.Messages
}

// gives consumes a queue. A redelivered message has a "!".
func (n *Node) gives(queue, want string) {
	n.c.t.Helper()
	var got []string
	for _, d := range n.takeAll(queue) {
		got = append(got, string(d.Body)+map[bool]string{true: "!"}[d.Redelivered])
	}
	if strings.Join(got, " ") != want {
		n.c.t.Errorf("%s gives %v, want %s", queue, got, want)
	}
}

func TestStagedWhatCannotMoveKeepsItsPlaceAndItsFlag(t *testing.T) {
	// With a time to live, the queue looks at its head while the messages are away.
	for _, args := range []rabbit.Table{nil, {"x-message-ttl": 1 << 30}, {"x-message-ttl": 1 << 30, "x-max-priority": 2}, {"x-queue-type": "quorum"}} {
		stageOn(t, 1, func(t *testing.T, c *Cluster) {
			n := c.Nodes[0]
			ch := n.channel()
			declareQueue(t, ch, "q", args)
			declareQueue(t, ch, "narrow", rabbit.Table{"x-max-length": 3})
			publish(t, ch, "narrow", 9, 10)
			publish(t, ch, "q", 0, 7)
			_, _, err := ch.Get("q", false)
			must(t, err)
			n.ends(n.begins("move", `{"select":{},"to":"narrow","dry_run":true}`), "2 would be moved, 1 would be skipped, 4 would fail")
			n.ends(n.begins("move", `{"select":{},"to":"narrow"}`), "2 moved, 1 skipped, 4 failed", "held by a consumer 1", "'narrow' is full 4")
			n.ends(n.begins("delete", `{"select":{"body":"5"}}`), "1 deleted, 0 skipped")
			must(t, ch.Close())
			n.gives("narrow", "9 1 2")
			n.gives("q", "0! 3 4 6")
		})
	}
}

func TestStagedMessagesThatWaitForARetryAreSelected(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		ch := n.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": 60_000})
		declareQueue(t, ch, "narrow", rabbit.Table{"x-max-length": 1})
		publish(t, ch, "q", 0, 3)
		for range 3 {
			d, _, err := ch.Get("q", false)
			must(t, err)
			must(t, d.Reject(true))
		}
		c.Eventually(time.Second, "the last one waits", func() bool { return n.lists("q", "{}")[2].State == "delayed" })
		n.ends(n.begins("delete", `{"select":{"body":"1"}}`), "1 deleted")
		n.ends(n.begins("move", `{"select":{},"to":"narrow"}`), "1 moved, 0 skipped, 1 failed")
		n.gives("narrow", "0")
		n.gives("q", "")
		time.Sleep(time.Minute)
		n.gives("q", "2!")
	})
}

func TestStagedIDsAndAgesNameTheirMessages(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n := c.Nodes[1]
		must(t, setPolicy(n, mirrored))
		c.fill(c.Nodes[0], "q", 3)
		n.seesInSync(2)
		byID := fmt.Sprintf(`{"select":{"id":%q}}`, n.lists("q", `{"body":"1"}`)[0].ID)
		c.Nodes[0].Kill()
		time.Sleep(time.Minute)
		publish(t, n.channel(), "q", 3, 5)
		n.ends(n.begins("delete", byID), "1 deleted")
		n.ends(n.begins("delete", byID), "0 deleted, 1 skipped", "not in the queue")
		n.ends(n.begins("delete", `{"select":{"newer_than":"30s","limit":1}}`), "1 deleted")
		n.ends(n.begins("delete", `{"select":{"older_than":"30s"}}`), "2 deleted")
		n.gives("q", "4")
		_, err := n.channel().QueueDelete("q", false, false, false)
		must(t, err)
		c.fill(n, "q", 3)
		n.ends(n.begins("delete", byID), "0 deleted, 1 skipped")
	})
}

func TestStagedLettersThatDieAgainAreSentBackOnce(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		ch := n.channel()
		c.fill(n, "q", 0)
		for name, args := range map[string]rabbit.Table{"work": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q", "x-message-ttl": 500}, "audit": nil} {
			declareQueue(t, ch, name, args)
			must(t, ch.QueueBind(name, "order", "amq.direct", false, nil))
		}
		for range 20 {
			must(t, ch.Publish("amq.direct", "order", false, false, rabbit.Publishing{}))
		}
		time.Sleep(time.Second)
		task := n.begins("move", `{"select":{},"back":true,"rate":4}`)
		if m := n.lists("work", "{}")[0]; m.Exchange != "amq.direct" || m.RoutingKey != "order" {
			t.Errorf("it is back as %+v", m)
		}
		n.ends(task, "finished: 20 moved")
		time.Sleep(time.Second)
		if dead, copies := n.figuresOf("q").Messages, n.figuresOf("audit").Messages; dead != 20 || copies != 20 {
			t.Errorf("%d are dead again, and the other queue has %d", dead, copies)
		}
		var events []struct{ Text string }
		n.requestJSON("GET", "events?kind=messages", "", &events)
		if len(events) != 2 || !strings.Contains(events[0].Text, "by user guest") || !strings.Contains(events[0].Text, "20 moved") {
			t.Errorf("the history has %q", events)
		}
	})
}

// The target has the messages, and its answers do not reach the source before a node dies.
func TestStagedMoveDoublesNothingWhoeverDies(t *testing.T) {
	for dies, who := range []string{"source", "target", "task"} {
		t.Run(who, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				must(t, setPolicy(c.Nodes[0], mirrored))
				c.fill(c.Nodes[0], "q", 40)
				c.fill(c.Nodes[1], "to", 0)
				c.Nodes[0].seesInSync(2)
				mend := c.delay(func(_, _ string) bool { return true }, 100*time.Millisecond)
				task := c.Nodes[2].begins("move", `{"select":{},"to":"to","rate":20}`)
				had := c.Nodes[1].figuresOf("to").Messages
				c.closely("the next batch arrives", func() bool { return c.Nodes[1].figuresOf("to").Messages > had })
				c.Nodes[dies].Kill()
				mend()
				n := c.Nodes[(dies+1)%3]
				time.Sleep(10 * time.Second)
				if who == "task" {
					n.ends(n.begins("move", `{"select":{},"to":"to"}`), "finished")
				} else {
					n.ends(task, "finished: 40 moved")
				}
				n.holdsNumbers("to", 0, 40)
				n.gives("q", "")
			})
		})
	}
}

// The node that is cut off still takes itself for the master, and lacks what the others have confirmed since.
func TestStagedReplacedMasterAnswersNoSearch(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		old, other := c.Nodes[0], c.Nodes[1]
		must(t, setPolicy(old, mirrored))
		c.fill(old, "q", 3)
		old.seesInSync(2)
		mend := c.cut(old.touches)
		other.seesInSync(1)
		publish(t, other.channel(), "q", 3, 5)
		four := selection.Selection{Body: "4"}
		err := old.Ask(func(ctx context.Context, n admin.Node) error {
			return admin.EachStep(ctx, n, selection.Search{VHost: "/", Queue: "q", Select: four}, func(*selection.StepResult) error { return nil })
		})
		if err == nil || !strings.Contains(err.Error(), "may have been replaced") {
			t.Errorf("a search at the replaced master gives the error %v", err)
		}
		var task selection.Task
		must(t, old.Ask(func(ctx context.Context, n admin.Node) (err error) {
			task, err = admin.StartMessageTask.Ask(ctx, n, selection.TaskRequest{VHost: "/", Queue: "q", Select: four})
			return err
		}))
		if task.State != selection.Running {
			t.Errorf("a deletion at the replaced master is %s: %s", task.State, task.Summary())
		}
		mend()
		other.seesInSync(2)
		old.ends(old.begins("delete", `{"select":{"body":"4"}}`), "finished")
		other.holdsNumbers("q", 0, 4)
	})
}

func TestStagedMoveWaitsInAnAlarmAndEndsWithItsRights(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "q", 100)
		c.fill(n, "to", 0)
		const slowly = `{"select":{},"to":"to","rate":4}`
		n.ballast.Store(memoryLimit)
		time.Sleep(alarmDelay)
		task := n.begins("move", slowly)
		if task.Done != 0 || !strings.Contains(task.Note, "blocked") {
			t.Errorf("in an alarm: %+v", task)
		}
		n.ends(n.begins("delete", `{"select":{"body":"99"}}`), "1 deleted")
		n.ballast.Store(0)
		c.Eventually(recovery, "the move goes on", func() bool { return n.figuresOf("to").Messages > 0 })
		c.Nodes[1].requestJSON("DELETE", "queues/%2F/q/messages/tasks/"+task.ID, "", &task)
		n.holdsNumbers("to", 0, n.ends(task, "cancelled").Done)

		n.begins("move", slowly)
		must(t, order(n, admin.DeleteUser, admin.ObjectName{Name: "guest"}))
		left := n.figuresOf("q").Messages
		time.Sleep(time.Minute)
		if n.figuresOf("q").Messages < left-1 || left < 10 {
			t.Errorf("%d of %d are left after the user's deletion", n.figuresOf("q").Messages, left)
		}
	})
}

func TestStagedRouteMoveTakesTheNextDeliveries(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		ch := n.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-max-priority": 2})
		c.fill(n, "to", 0)
		for i, source := range slices.Concat(slices.Repeat([]string{"gone"}, 900), slices.Repeat([]string{"to"}, 6)) {
			headers := rabbit.Table{"x-death": []any{rabbit.Table{"queue": source}}}
			must(t, ch.Publish("", "q", false, false, rabbit.Publishing{Priority: uint8(i % 3), Headers: headers, Body: fmt.Append(nil, i)}))
		}
		time.Sleep(time.Second)
		for _, request := range []string{`{"count":3,"dry_run":true}`, `{"count":3}`} {
			var answer struct{ Moved, Stayed int }
			n.requestJSON("POST", "queues/%2F/q/move", request, &answer)
			if answer.Moved != 3 || answer.Stayed != 600 {
				t.Errorf("%s: %+v", request, answer)
			}
		}
		n.gives("to", "902 905 901")
	})
}

// The tool measures the room first, but a publisher may take it.
func TestStagedMasterRefusesAnImportThatWouldPushOut(t *testing.T) {
	stageOn(t, 2, func(t *testing.T, c *Cluster) {
		ch := c.Nodes[0].channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-max-length": 3})
		publish(t, ch, "q", 0, 2)
		must(t, c.Nodes[1].Connect().Close())
		line := selection.Content{Properties: []byte{0, 0}, Body: []byte("x")}
		must(t, c.Nodes[1].Ask(func(ctx context.Context, n admin.Node) error {
			answer, err := admin.ImportMessages.Ask(ctx, n, selection.Import{VHost: "/", Queue: "q", Messages: []selection.Content{line, line}})
			if !slices.Equal(answer.Refused, []int{1}) {
				t.Errorf("the answer is %+v", answer)
			}
			return err
		}))
		c.Nodes[0].gives("q", "0 1 x")
	})
}
