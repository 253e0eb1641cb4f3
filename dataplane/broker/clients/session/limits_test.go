package session

import (
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/state"
)

func TestLongDeadLetterKeyIsRefusedOnlyForANewQueue(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		withKey := func(length int) door.Table {
			return door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": strings.Repeat("k", length)}
		}
		c := r.client()
		c.declare("longest", withKey(255))
		_, err := c.QueueDeclare(t.Context(), door.QueueDeclare{Name: "new", Arguments: withKey(256)})
		refused(t, "a key of 256 bytes", err, door.PreconditionFailed,
			"invalid arguments for queue 'new' in vhost '/': the dead letter routing key has more than 255 bytes, which is the limit")

		stored := door.QueueDeclare{Name: "stored", Arguments: withKey(300)} // an earlier release has accepted it
		cmd, err := declare.Queue("/", stored, state.Owner{}, declare.Node{Name: brokertest.Self}, 0)
		if err != nil {
			t.Fatal(err)
		}
		r.meta.Must(cmd)
		if _, err := c.QueueDeclare(t.Context(), stored); err != nil {
			t.Errorf("the queue cannot be declared again: %v", err)
		}
	})
}
