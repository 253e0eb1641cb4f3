package queue_test

import (
	"testing"

	"warren/dataplane/queue"
)

func TestLetterThatHasWaitedKeepsTheHeadersOfItsConsumer(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.set(queue.Settings{DeadLetter: true, CountDeliveries: true})
	r.pub("a", 1, "m")
	r.stable()
	r.get("b", 2)
	ids := r.idsOf("b", []string{"m-0"})
	r.atts["b"].Annotate(ch(2), ids[0], []byte("cause"))
	r.atts["b"].Reject(ch(2), ids)
	r.run()
	r.stable()
	if len(r.letters) != 1 || string(r.letters[0].Message.Properties) != "cause" {
		t.Fatalf("letters %+v, want one with the consumer's header", r.letters)
	}

	r.proc.LettersParked(positions(r.letters...))
	again, ok := r.proc.LetterAt(r.letters[0].Position)
	if !ok || string(again.Message.Properties) != "cause" {
		t.Errorf("the second attempt has the properties %q (found: %t), want the consumer's header", again.Message.Properties, ok)
	}
}
