package broker

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/metadata/base/must"
)

// Dead letters wait for a missing exchange until a policy changes.
func TestWaitingLettersAreCountedWhenTheyAreDropped(t *testing.T) {
	for policy, want := range map[string]info.Discards{
		`{"max-length":100}`:                {Abandoned: 20},
		`{"dead-letter-exchange":"absent"}`: {NoExchange: 20},
	} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			n[0].policy("^q", `{"dead-letter-exchange":"absent","dead-letter-strategy":"at-least-once","overflow":"reject-publish"}`)
			n[0].client().declare("q", quorumArgs(rabbit.Table{"x-message-ttl": 0})).publish("q", numbered(20)...)
			time.Sleep(10 * time.Second) // they are tried again and again
			if got := n[0].discards("q"); got != (info.Discards{Expired: 20, DeadLettered: 20}) {
				t.Errorf("while they wait, the queue counts %+v", got)
			}
			_, err := n[0].client().QueueDelete("q", false, true, false)
			fails(t, err, "not empty")
			n[0].policy("^q", policy)
			want.Expired, want.DeadLettered = 20, 20
			until(t, fmt.Sprintf("the queue counts %+v", want), func() bool { return n[0].discards("q") == want })
		})
	}
}

// A dead letter waits for a target that is down, and is in a cycle as well.
func TestLetterIsCountedOnceHoweverOftenItIsTried(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", rabbit.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "amq.fanout"})
		n[2].client().declare("down", nil)
		for _, queue := range []string{"q", "down"} {
			must.Succeed(t, c.QueueBind(queue, "", "amq.fanout", false, nil))
		}
		stopAll(n[2])
		c.publish("q", "m")
		time.Sleep(10 * time.Second)
		if got := n[0].discards("q"); got != (info.Discards{Expired: 1, DeadLettered: 1, Cycle: 1}) {
			t.Errorf("the queue counts %+v", got)
		}
	})
}
