package simulation

import (
	"fmt"
	"strconv"
	"testing"
	"time"
)

// takeSlowly consumes one message per millisecond through a node until its connection or the time ends, and returns when each came.
func takeSlowly(n *Node, queue string, until time.Time) (came []time.Time, err error) {
	conn, err := n.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.CloseDeadline(time.Now().Add(time.Second))
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	if err := ch.Qos(1, 0, false); err != nil {
		return nil, err
	}
	in, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	for {
		select {
		case d, ok := <-in:
			if !ok {
				return came, nil
			}
			came = append(came, time.Now())
			time.Sleep(time.Millisecond)
			if d.Ack(false) != nil {
				return came, nil
			}
		case <-time.After(time.Until(until)):
			return came, nil
		}
	}
}

func oneMaster(t *testing.T, fault func(p *Path, on bool)) {
	c := mirroredCluster(t)
	conn := c.Nodes[0].Connect()
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	publish(t, ch, "q1", 0, 5000)
	must(t, conn.Close())
	began := time.Now()
	came := make([]chan []time.Time, 2)
	for i := range came {
		came[i] = make(chan []time.Time, 1)
		go func() {
			at, err := takeSlowly(c.Nodes[i], "q1", began.Add(12*time.Second))
			if err != nil {
				t.Error(err)
			}
			came[i] <- at
		}()
	}
	time.Sleep(time.Second)
	cut := time.Now()
	defer c.paths(func(from, to string) bool { return from == "n1" || to == "n1" }, fault)()
	old, next := <-came[0], <-came[1]
	stopped := old[len(old)-1]
	for _, at := range next {
		if at.After(cut.Add(100 * time.Millisecond)) {
			t.Logf("the old master delivered until %s, the next from %s after the cut", stopped.Sub(cut), at.Sub(cut))
			if !at.After(stopped) {
				t.Error("there were two masters")
			}
			return
		}
	}
	t.Error("nobody took over")
}

// dropUnsent resets the connections on which bytes are under way, as Linux does with those of a dead process when the peer sends.
func (n *network) dropUnsent(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.path(from, to).pipes {
		if len(p.packets) > 1 {
			p.reset()
		}
	}
}

func cutOffAndDies(t *testing.T, cut, heals bool) {
	const messages, taken = 100, 30
	c := mirroredCluster(t)
	ch, err := c.Nodes[0].Connect().Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	publish(t, ch, "q1", 0, messages)
	heal := c.cut(func(from, to string) bool { return cut && (from+to == "n1n2" || from+to == "n2n1") })
	time.Sleep(550 * time.Millisecond)
	for range taken + 1 { // the first is from mirroredCluster
		_, ok, err := ch.Get("q1", true)
		must(t, err)
		if !ok {
			t.Fatal("the queue is empty")
		}
	}
	time.Sleep(100 * time.Millisecond)
	c.Nodes[0].Kill()
	if heals {
		c.net.dropUnsent("n1", "n2")
		heal()
	} else {
		defer heal()
	}
	ch, err = c.Nodes[2].Connect().Channel()
	must(t, err)
	last := fmt.Sprint(messages - 1)
	for {
		d, ok, err := ch.Get("q1", true)
		must(t, err)
		if !ok {
			t.Fatal("the queue is empty")
		}
		number, err := strconv.Atoi(string(d.Body))
		if had := err != nil || number < taken; had && !d.Redelivered {
			t.Errorf("message %s came to somebody before: %t, redelivered: %t", d.Body, had, d.Redelivered)
		}
		if string(d.Body) == last {
			return
		}
	}
}
