//go:build compare

package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAMQP10Figures measures, and asserts no speed: durable messages of 1 KiB into a queue with three copies, beside a
// receiver that accepts each. Each broker gets the window of unsettled messages with which it does best.
func TestAMQP10Figures(t *testing.T) {
	t.Setenv("PEER_VERSION", "4.2.5")
	startPeer(t, peerScript)
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	addresses := []string{c.Address(1), "127.0.0.1:" + strings.TrimSuffix(peerPort, "0") + "1"}
	for i, kind := range []string{"classic", "quorum"} {
		_, ch := harness.ChannelTo(t, "amqp://guest:guest@"+addresses[i])
		if _, err := ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-queue-type": kind}); err != nil {
			t.Fatal(err)
		}
		linkRate(t, addresses[i], 100) // warms it up
	}
	if copies := harness.QueueColumns(c, 1, "q", "synchronised_copies"); !slices.Equal(copies, []string{"3"}) {
		t.Fatalf("the queue has %v copies", copies)
	}
	var best [2]float64
	for _, window := range []int{1, 100, 1000} {
		var rates [2][]float64
		for range 3 {
			for i, address := range addresses {
				rates[i] = append(rates[i], linkRate(t, address, window))
			}
		}
		for i := range rates {
			slices.Sort(rates[i])
			best[i] = max(best[i], rates[i][1])
		}
		t.Logf("window %d, per second: Warren %.0f, RabbitMQ %.0f", window, rates[0], rates[1])
	}
	t.Logf("each at its best: Warren %.0f, RabbitMQ %.0f, ratio %.1f", best[0], best[1], best[0]/best[1])
}

// linkRate sends for three seconds, and counts until every message is accepted and has been delivered.
func linkRate(t *testing.T, address string, window int) float64 {
	ctx, cancel := context.WithTimeout(t.Context(), 2*harness.Hang)
	defer cancel()
	var sessions [2]*azure.Session
	for i := range sessions {
		conn, err := azure.Dial(ctx, "amqp://guest:guest@"+address, nil)
		if err == nil {
			defer conn.Close()
			sessions[i], err = conn.NewSession(ctx, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	sender, sendErr := sessions[0].NewSender(ctx, "/queues/q", nil)
	receiver, receiveErr := sessions[1].NewReceiver(ctx, "/queues/q", &azure.ReceiverOptions{Credit: 1000})
	if err := errors.Join(sendErr, receiveErr); err != nil {
		t.Fatal(err)
	}
	var receiving sync.WaitGroup
	expected, began, received := make(chan struct{}, 1<<24), time.Now(), 0
	receiving.Go(func() {
		for range expected {
			m, err := receiver.Receive(ctx, nil)
			if err == nil {
				err = receiver.AcceptMessage(ctx, m)
			}
			received, receiveErr = received+1, err
			if err != nil {
				return
			}
		}
	})
	sendErr = sendWithinWindow(ctx, sender, window, began.Add(3*time.Second), expected)
	receiving.Wait()
	rate := float64(received) / time.Since(began).Seconds()
	if err := errors.Join(sendErr, receiveErr, receiver.Close(ctx)); err != nil {
		t.Fatalf("%s with the window %d: %v", address, window, err)
	}
	return rate
}

func sendWithinWindow(ctx context.Context, sender *azure.Sender, window int, until time.Time, sent chan<- struct{}) error {
	defer close(sent)
	m := &azure.Message{Header: &azure.MessageHeader{Durable: true}, Data: [][]byte{make([]byte, 1024)}}
	for open := []azure.SendReceipt(nil); ; {
		switch {
		case len(open) < window && time.Now().Before(until):
			receipt, err := sender.SendWithReceipt(ctx, m, nil)
			if err != nil {
				return err
			}
			open = append(open, receipt)
			sent <- struct{}{}
		case len(open) == 0:
			return nil
		default:
			state, err := open[0].Wait(ctx)
			if _, accepted := state.(*azure.StateAccepted); !accepted {
				return errors.Join(fmt.Errorf("the outcome is %v", state), err)
			}
			open = open[1:]
		}
	}
}
