package integration

import (
	"regexp"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The command that "why" prints parks the message on which a worker crashes, although the worker takes that message again at once.
func TestWhyPrintsTheCommandThatParksAPoisonMessage(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/jobs", `{"durable":true}`)
	for _, body := range []string{"poison", "good"} {
		harness.HTTPAPI(t, c, 1, "POST", "exchanges/%2F/amq.default/publish",
			`{"properties":{},"routing_key":"jobs","payload":"`+body+`","payload_encoding":"string"}`)
	}
	// work takes one message, and ends without an answer.
	work := func() (body string, _ error) {
		conn, err := rabbit.Dial(c.URI(1))
		if err != nil {
			return "", err
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err == nil {
			err = ch.Qos(1, 0, false)
		}
		if err != nil {
			return "", err
		}
		deliveries, err := ch.Consume("jobs", "", false, false, false, false, nil)
		if err != nil {
			return "", err
		}
		return string((<-deliveries).Body), nil
	}
	for range 5 {
		if body, err := work(); body != "poison" || err != nil {
			t.Fatalf("the worker gets %q, %v", body, err)
		}
	}
	listed := c.Session("warren", 1, "", "messages", "list", "jobs").Stdout
	row := regexp.MustCompile(`(?m)^(\S+) +\S+ +ready +5 .* poison\n\S+ +\S+ +ready +0 .* good$`).FindStringSubmatch(listed)
	if row == nil {
		t.Fatalf("the list lacks the delivery counts:\n%s", listed)
	}
	said := c.Ctl(1, "why", "jobs")
	command := strings.Fields(regexp.MustCompile(`warren messages park .*`).FindString(said))
	if !strings.Contains(said, "has the id "+row[1]) || len(command) == 0 {
		t.Fatalf("why does not name message %s and the command:\n%s", row[1], said)
	}

	ended := make(chan error, 1)
	go func() {
		body, err := work()
		for body == "poison" {
			body, err = work()
		}
		ended <- err
	}()
	if r := c.Session(command[0], 1, "", command[1:]...); r.Code != 0 {
		t.Fatalf("%v: %+v", command, r)
	}
	if err := <-ended; err != nil { // the worker gets the next message only if the queue was resumed
		t.Error(err)
	}
	if parked := c.Session("warren", 1, "", "messages", "list", "jobs.parked").Stdout; !strings.Contains(parked, "poison") || strings.Contains(parked, "good") {
		t.Errorf("the parked messages are:\n%s", parked)
	}
}

// A parked message is as safe as it was in its queue, whatever policies match the name of the queue for parked messages.
func TestParkedMessageIsAsSafeAsBefore(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "ha", "^mirrored$", `{"ha-mode":"all"}`)
	c.Ctl(1, "set_policy", "tidy", "^expiring", `{"expires":600000}`)
	for queue, arguments := range map[string]string{"mirrored": `{}`, "quorum": `{"x-queue-type":"quorum"}`, "expiring": `{}`} {
		harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/"+queue, `{"durable":true,"arguments":`+arguments+`}`)
		harness.HTTPAPI(t, c, 1, "POST", "exchanges/%2F/amq.default/publish",
			`{"properties":{"message_id":"poison"},"routing_key":"`+queue+`","payload":"p","payload_encoding":"string"}`)
	}
	park := func(queue string) cluster.Result {
		return c.Session("warren", 1, "", "messages", "park", queue, "--message-id", "poison", "--yes")
	}
	for queue, want := range map[string]string{"mirrored": `"x-warren-copies":3`, "quorum": `"x-quorum-initial-group-size":3`} {
		if r := park(queue); r.Code != 0 {
			t.Fatalf("%s: %+v", queue, r)
		}
		_, record := harness.HTTPAPI(t, c, 1, "GET", "queues/%2F/"+queue+".parked", "")
		harness.HasAll(t, record, want)
	}
	harness.HasAll(t, park("expiring").Stderr, "would expire with the parked messages")
	harness.HasAll(t, c.Session("warren", 1, "", "messages", "list", "expiring").Stdout, "ready")
}
