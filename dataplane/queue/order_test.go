package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// What a channel does looks as if it was done in that order: what it published before a call has met consumers and limits by then. All of
// it reaches the master at once here.

func TestCallsFollowPublishes(t *testing.T) {
	for name, tc := range map[string]struct {
		set  queue.Settings
		ttl  bool
		want string
	}{
		"length":      {set: queue.Settings{MaxLength: limit(1)}, want: "m3"},
		"bytes":       {set: queue.Settings{MaxBytes: limit(2)}, want: "m3"},
		"refused":     {set: queue.Settings{MaxLength: limit(1), Overflow: queue.RejectPublish}, want: "m1"},
		"expired":     {set: queue.Settings{TTL: limit(0)}},
		"its own TTL": {ttl: true},
	} {
		for _, op := range []string{"get", "depth", "purge", "consume"} {
			r := newRig(t, queue.Options{Limits: queue.Limits{PublishCount: 1, PublishBytes: 1 << 20}}) // so that the call overtakes publishes
			r.at(1000)
			r.set(tc.set)
			a := r.atts["b"]
			for _, body := range []string{"m1", "m2", "m3"} {
				m := message.Message{Body: []byte(body)}
				if tc.ttl {
					m.Expiry = 1000
				}
				_, err := a.Publish(ch(1), m)
				r.must(err)
			}
			var err error
			switch op {
			case "get":
				_, err = a.Get(ch(1), true)
			case "depth":
				_, err = a.Depth(ch(1))
			case "purge":
				_, err = a.Purge(ch(1))
			case "consume":
				_, err = a.Consume(ch(1), origin.Consume{NoAck: true})
			}
			r.must(err)
			r.run()
			if op == "purge" {
				r.stable()
			}
			count := uint64(min(1, len(tc.want)))
			switch {
			case r.call == nil:
				t.Errorf("%s, %s: not answered", name, op)
			case (op == "depth" || op == "purge") && r.call.Messages != count:
				t.Errorf("%s, %s: %d messages, want %d", name, op, r.call.Messages, count)
			case op == "get" && tc.want == "" && r.call.Get != nil:
				t.Errorf("%s: got %s, want nothing", name, r.call.Get.Message.Body)
			}
			if op == "get" || op == "consume" {
				var got []string
				for _, line := range r.seen {
					if line == "b1 m1" || line == "b1 m2" || line == "b1 m3" {
						got = append(got, line[3:])
					}
				}
				if len(got) != int(count) || count > 0 && got[0] != tc.want {
					t.Errorf("%s, %s: got %v, want %q", name, op, got, tc.want)
				}
			}
		}
	}
}

// A consumer that waits comes before a get.
func TestConsumersComeFirst(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{})
	_, err := r.atts["b"].Publish(ch(1), message.Message{Body: []byte("m1")})
	r.must(err)
	r.get("b", 1)
	r.want("c1 m1")
}

// An auto-delete queue ends with its last consumer: the cancel is answered by the deletion, and nobody else gets in.
func TestAutoDeleteEnds(t *testing.T) {
	r := newRig(t, queue.Options{AutoDelete: true})
	r.consume("b", 1, origin.Consume{Tag: "t"})
	r.want("first consumer")
	r.call = nil
	_, err := r.atts["b"].Cancel(ch(1), "t")
	r.must(err)
	_, err = r.atts["c"].Depth(ch(1))
	r.must(err)
	r.want("unused")
	if r.call != nil {
		t.Errorf("answered before the queue was deleted: %+v", r.call)
	}
	r.at(r.now + 10_000)
	r.want("unused")
	if r.proc.NextWakeTime() == 0 {
		t.Error("its owner is not told again")
	}
	r.proc.Suspend()
	if at := r.proc.NextWakeTime(); at != 0 {
		t.Errorf("wants to be woken at %d, though a move of its master has stopped it", at)
	}
	r.atts["b"].Delete()
	r.atts["c"].Delete()
	r.want("b1 failed: queue was deleted", "c1 failed: queue was deleted")
}
