package session

import (
	"context"
	"fmt"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
)

// However many messages a client reads at a time, it gets all of them: each that it has read makes room for another.
func TestManySmallMessages(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		c := newRig(t).client()
		c.declare("q", nil)
		const n = 3000
		for i := range n {
			c.publish(0, "", "q", fmt.Sprint(i))
		}
		c.Flush()
		c.consume("q", "t", 0)
		for read := 0; read < n; {
			came := len(c.news())
			if came == 0 {
				t.Fatalf("nothing comes after %d messages", read)
			}
			c.Drained("t", came, int64(4*came))
			read += came
		}
	})
}

// A client that cancels a consumer and gives its tag to another one, of another queue, reads on.
func TestTagIsUsedAgain(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		c := newRig(t).client()
		body := string(make([]byte, 400<<10)) // two fill a consumer's window
		for _, q := range []string{"a", "b"} {
			c.declare(q, nil)
			for range 4 {
				c.publish(0, "", q, body)
			}
		}
		c.Flush()
		c.consume("a", "t", 0)
		came := len(c.news())
		if err := c.Cancel(context.Background(), "t"); err != nil {
			t.Fatal(err)
		}
		c.consume("b", "t", 0)
		came += len(c.news())
		if came != 4 {
			t.Fatalf("%d messages came, want two of each queue", came)
		}
		c.Drained("t", came, int64(came*len(body)))
		if n := len(c.news()); n != 2 {
			t.Errorf("%d messages of b came after the client had read all, want 2", n)
		}
	})
}

// What a client reads may belong to a consumer that nobody knows any more.
func TestDrainedAfterTheEnd(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		c := newRig(t).client()
		if err := c.Consume(context.Background(), door.Consume{Queue: replyTo, Tag: "t", NoAck: true}); err != nil {
			t.Fatal(err)
		}
		if err := c.Cancel(context.Background(), "t"); err != nil {
			t.Fatal(err)
		}
		c.Drained("t", 1, 10)
		c.Drained("never", 1, 10)
	})
}
