package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
)

// A refusal of the first would reach the source as the answer to the second, which the queue may take.
func TestOnlyTheLastAttemptOfAWaitingLetterIsJudged(t *testing.T) {
	r := newRig(t, queue.Options{})
	id := new(queue.Letter).ID(7)
	r.proc.SetInSync(false)
	for _, attempt := range []string{"first", "second"} {
		r.atts["b"].ForgetLetter(id)
		r.atts["b"].PublishLetter(id, message.Message{Body: []byte(attempt)}, true, true)
		r.run()
	}
	r.proc.SetInSync(true)
	r.stable()
	r.wantHeld("second")
}
