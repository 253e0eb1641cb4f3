package queue_test

import (
	"fmt"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
)

func TestLetterWindowCountsWholeMessages(t *testing.T) {
	for _, rejected := range []bool{false, true} {
		r := newRig(t, queue.Options{})
		r.set(queue.Settings{DeadLetter: true, TTL: limit(100)})
		for i := range 6 {
			body := fmt.Sprint("m", i)
			r.send("b", 1, message.Message{Body: []byte(body), Properties: make([]byte, 1<<20)})
			r.stable()
			if rejected {
				r.get("c", 1)
				r.atts["c"].Reject(ch(1), r.idsOf("c", []string{body}))
			}
		}
		r.at(100)
		r.stable()
		r.stable()
		if len(r.letters) != 4 {
			t.Errorf("rejected=%t: %d letters of 1 MiB are under way, want 4", rejected, len(r.letters))
		}
	}
}
