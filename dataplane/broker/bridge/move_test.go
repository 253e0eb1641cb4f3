package bridge

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/metadata/base/must"
)

// move is a flow from the queue q of one broker, which drops what it gets back twice, to that of another.
type move struct {
	Flow
	t        *testing.T
	from, to *bt.Broker
	stop     func()
	ended    chan error

	mu       sync.Mutex
	moved    int
	refusals []error
}

func withMove(t *testing.T, destination rabbit.Table, test func(*testing.T, *move)) {
	withMoveTo(t, bt.New, destination, test)
}

func withMoveTo(t *testing.T, broker func(*testing.T, string) *bt.Broker, destination rabbit.Table, test func(*testing.T, *move)) {
	brokertest.Run(t, func(t *testing.T) {
		m := &move{t: t, from: bt.New(t, "from"), to: broker(t, "to"), ended: make(chan error, 1)}
		m.from.Declare("q", bt.Limited(1))
		m.to.Declare("q", destination)
		m.Flow = Flow{
			Source: m.from.Outbound(), Queue: "q", Open: m.to.Outbound().Connection().Channel, Window: 4, Count: -1,
			Address: func(d *amqpclient.Delivery) OutgoingMessage {
				return OutgoingMessage{Content: d.Content, Drop: string(d.Body) == "-"}
			},
			OnMoved:   func(n int) { m.mu.Lock(); defer m.mu.Unlock(); m.moved += n },
			OnRefused: func(why error) { m.mu.Lock(); defer m.mu.Unlock(); m.refusals = append(m.refusals, why) },
		}
		test(t, m)
	})
}

// start begins the run when the source has these messages.
func (m *move) start(bodies string) {
	m.from.Publish("", "q", bodies)
	ctx, cancel := context.WithCancel(m.t.Context())
	m.stop = cancel
	var running sync.WaitGroup
	m.t.Cleanup(running.Wait)
	running.Go(func() {
		m.ended <- m.Run(ctx)
		m.Source.Close()
	})
	bt.Settle()
}

func (m *move) hold(source, destination string) {
	m.t.Helper()
	m.from.Holds("q", source)
	m.to.Holds("q", destination)
}

func (m *move) end() error {
	m.t.Helper()
	bt.Settle()
	if len(m.ended) == 0 {
		m.t.Fatal("the run goes on")
	}
	return <-m.ended
}

// told returns how often OnRefused was called, and with what last.
func (m *move) told() (int, error) {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.refusals) == 0 || len(m.ended) > 0 {
		m.t.Fatalf("the run has ended, or has not told of a refusal: %v", m.refusals)
	}
	return len(m.refusals), m.refusals[len(m.refusals)-1]
}

func (m *move) waitsFor(reason string) {
	m.t.Helper()
	_, why := m.told()
	bt.Says(m.t, why, reason)
}

func (m *move) through(exchange string) {
	m.Address = func(d *amqpclient.Delivery) OutgoingMessage {
		d.Exchange = exchange
		return OutgoingMessage{Content: d.Content}
	}
}

func TestCountIsMovedInOrder(t *testing.T) {
	for _, mode := range []transfer.Mode{transfer.OnConfirm, transfer.OnPublish, transfer.NoAck} {
		withMove(t, nil, func(t *testing.T, m *move) {
			many := strings.Repeat("abcdefg", 100)
			m.Mode, m.Count, m.Window = mode, int64(len(many)), 100
			m.start(many + "xyz")
			must.Succeed(t, m.end())
			m.hold("xyz", many)
			if m.moved != len(many) {
				t.Errorf("mode %d: %d of %d were counted", mode, m.moved, len(many))
			}
		})
	}
}

// The source keeps what is not confirmed, and what is to be dropped behind it. No more than a window is under way.
func TestSourceWaitsForConfirms(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.to.Queues.Hold(m.to.ID("q"))
		m.start("-a-bcde")
		m.from.Holds("q", "a-bcde")
		if n := m.to.Queues.Len(m.to.ID("q")); n != 3 {
			t.Errorf("%d messages were published, want 3", n)
		}
		m.to.Queues.Release(m.to.ID("q"))
		bt.Settle()
		m.hold("", "abcde")
	})
}

// Capitals are stored apart here. Neither kind is published while the other waits for confirms.
func TestLettersThatAreStoredApartTakeTurns(t *testing.T) {
	for _, bodies := range []string{"abCd", "ABcD"} {
		withMove(t, nil, func(t *testing.T, m *move) {
			m.Address = func(d *amqpclient.Delivery) OutgoingMessage {
				return OutgoingMessage{Content: d.Content, StoredSeparately: d.Body[0] < 'a'}
			}
			m.to.Queues.Hold(m.to.ID("q"))
			m.start(bodies)
			if n := m.to.Queues.Len(m.to.ID("q")); n != 2 {
				t.Errorf("%d of %s were published, want 2", n, bodies)
			}
			m.to.Queues.Release(m.to.ID("q"))
			bt.Settle()
			m.hold("", bodies)
		})
	}
}

// However long a queue is full, the source gets nothing back and the destination is not flooded. Then each message arrives once, in order.
func TestFullDestination(t *testing.T) {
	withMove(t, bt.Full(2), func(t *testing.T, m *move) {
		m.start("abcdefgh")
		bt.Pass(100 * lastRetry)
		m.hold("cdefgh", "ab")
		if n, why := m.told(); n < 100 || n > 110 || !errors.Is(why, ErrNacked) {
			t.Errorf("%d attempts, the last: %v", n, why)
		}
		for _, want := range "abcdefgh" {
			bt.Says(t, string(m.to.Get("q").Body), string(want))
			bt.Pass(lastRetry)
		}
		m.hold("", "")
		_, why := m.told()
		must.Succeed(t, why)
	})
}

// A refusal overtakes the confirms of earlier messages, and one confirm for several follows: that does not make the refused one safe. What
// was taken behind it does not come twice.
func TestRefusalUnderALaterConfirm(t *testing.T) {
	withMove(t, rabbit.Table{"x-max-length-bytes": int64(4), "x-overflow": "reject-publish"}, func(t *testing.T, m *move) {
		m.Address = func(d *amqpclient.Delivery) OutgoingMessage {
			d.Body = []byte(strings.NewReplacer("b", "bbbb", "0", "0000").Replace(string(d.Body)))
			return OutgoingMessage{Content: d.Content}
		}
		m.start("0") // so that the size of b is not new
		m.to.Get("q")
		m.to.Queues.Hold(m.to.ID("q"))
		m.from.Publish("", "q", "abcd")
		m.to.Queues.Release(m.to.ID("q"))
		bt.Settle()
		m.hold("bcd", "acd")
		for range 3 {
			m.to.Get("q")
		}
		bt.Pass(lastRetry)
		m.hold("", "bbbb")
	})
}

// A message that is returned is confirmed, too, but has not arrived.
func TestMissingQueue(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.to.Delete("q")
		m.start("abcdef")
		bt.Pass(time.Minute)
		m.waitsFor(errUnroutable.Error())
		m.to.Declare("q", nil)
		bt.Pass(lastRetry)
		m.hold("", "abcdef")
	})
}

func TestRefusalThatClosesTheChannel(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		many := strings.Repeat("abcdefg", 30) // so that the channel closes while they are published
		m.Window = len(many)
		m.through("x")
		m.start(many)
		bt.Pass(time.Minute)
		m.waitsFor("no exchange 'x'")
		m.to.Bind("q", "x", "#")
		bt.Pass(lastRetry)
		m.hold("", many)
	})
}

func TestMessageThatCannotBeSent(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.Address = func(*amqpclient.Delivery) OutgoingMessage { return OutgoingMessage{Err: errors.New("odd")} }
		m.start("ab")
		bt.Pass(time.Minute)
		m.waitsFor("odd")
		m.hold("ab", "")
	})
}

func TestExchangeWithoutBindings(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.through("amq.topic")
		m.start("abc")
		m.hold("", "")
	})
}

// Without confirms nobody knows what to publish again.
func TestClosedChannelEndsOtherModes(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.Mode = transfer.OnPublish
		m.through("x")
		m.start("abc")
		bt.Says(t, m.end(), "no exchange 'x'")
	})
}

// A source takes its messages back after consumer_timeout. The run does not make way for one that would take them again, until there is room.
func TestSourceTimesOut(t *testing.T) {
	withMove(t, bt.Full(1), func(t *testing.T, m *move) {
		m.start("abc")
		m.from.Disconnect()
		bt.Pass(time.Minute)
		m.waitsFor(ErrNacked.Error())
		m.to.Get("q")
		bt.Pass(lastRetry)
		bt.Says(t, m.end(), "the source closed")
		m.hold("bc", "b")
	})
}

// The error names the end and its reason, and the source keeps what was not confirmed.
func TestLostEnds(t *testing.T) {
	for _, bodies := range []string{"", "abc"} {
		for _, end := range []string{"source", "destination"} {
			withMove(t, nil, func(t *testing.T, m *move) {
				m.to.Queues.Hold(m.to.ID("q"))
				m.start(bodies)
				map[string]*bt.Broker{"source": m.from, "destination": m.to}[end].Disconnect()
				bt.Pass(time.Minute)
				err := m.end()
				bt.Says(t, err, "the "+end+" closed")
				bt.Says(t, err, "thrown out")
				m.from.Holds("q", bodies)
				m.to.Queues.Release(m.to.ID("q"))
			})
		}
	}
}

func TestDestinationLostWhileItRefuses(t *testing.T) {
	withMove(t, bt.Full(1), func(t *testing.T, m *move) {
		m.start("abc")
		m.to.Disconnect()
		bt.Pass(2 * lastRetry)
		bt.Says(t, m.end(), "thrown out")
		m.hold("bc", "a")
	})
}

func TestDeletedSource(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.start("a")
		m.from.Delete("q")
		bt.Says(t, m.end(), errCancelled.Error())
	})
}

// A run that is stopped takes nothing new. It waits for what is under way, so that this does not come twice, but not for ever.
func TestStop(t *testing.T) {
	for wait, left := range map[time.Duration]string{finishTimeout - time.Second: "ef", finishTimeout + time.Second: "abcdef"} {
		withMove(t, nil, func(t *testing.T, m *move) {
			m.to.Queues.Hold(m.to.ID("q"))
			m.start("abcdef")
			m.stop()
			bt.Pass(wait)
			m.to.Queues.Release(m.to.ID("q"))
			bt.Says(t, m.end(), context.Canceled.Error())
			m.hold(left, "abcd")
		})
	}
}

func TestStopWhileRefused(t *testing.T) {
	withMove(t, bt.Full(1), func(t *testing.T, m *move) {
		m.start("abc")
		bt.Pass(time.Minute)
		m.stop()
		bt.Says(t, m.end(), context.Canceled.Error())
		m.hold("bc", "a")
	})
}

// A run is not idle while it waits for a confirm or for room.
func TestIdle(t *testing.T) {
	withMove(t, bt.Full(1), func(t *testing.T, m *move) {
		m.Idle, m.Count = time.Millisecond*100, 5
		m.to.Queues.Hold(m.to.ID("q"))
		m.start("ab")
		m.to.Queues.Release(m.to.ID("q"))
		bt.Pass(time.Minute)
		m.to.Get("q")
		bt.Pass(lastRetry)
		must.Succeed(t, m.end())
		m.hold("", "b")
	})
}

// The source delivers nothing beyond a count, so it gets nothing back, whether the messages are there at the start or trickle in.
func TestCountUsesUpNoDeliveries(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.Count = 7
		m.start("abcde")
		m.hold("", "abcde")
		m.from.Publish("", "q", "fghi")
		must.Succeed(t, m.end())
		m.hold("hi", "abcdefg")
		if m.from.Get("q").Redelivered {
			t.Error("a message beyond the count was delivered")
		}
	})
}

// A message that the destination can never take is named. Those before it do not come twice, and those behind it stay.
func TestMessageInTheWay(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.Attempts, m.Window = 3, 100
		m.Address = func(d *amqpclient.Delivery) OutgoingMessage {
			if string(d.Body) == "X" {
				d.Body = make([]byte, bt.MaxMessageSize+1)
			}
			return OutgoingMessage{Content: d.Content}
		}
		m.to.Queues.Hold(m.to.ID("q"))
		m.start("abcXde")
		m.to.Queues.Release(m.to.ID("q"))
		bt.Says(t, m.end(), `queue 'q' (1048577 bytes, routing key "q") is in the way`)
		m.hold("Xde", "abc")
	})
}

// Attempts leave no copies in the other queues of an exchange.
func TestRefusalsHaveNoSideEffects(t *testing.T) {
	withMove(t, bt.Full(1), func(t *testing.T, m *move) {
		m.to.Declare("other", nil)
		m.to.Bind("q", "x", "#")
		m.to.Bind("other", "x", "#")
		m.through("x")
		m.start("abcc") // equal messages come last, since either may count as the repeat of the other
		for _, want := range []string{"a", "b", "c", "c"} {
			bt.Pass(time.Minute)
			m.to.Holds("q", want)
			m.to.Get("q")
		}
		m.hold("", "")
		m.to.Holds("other", "abcc")
	})
}

// Where they do, they are few. The message still arrives when its queue has become shorter.
func TestCostlyRefusalsStop(t *testing.T) {
	withMoveTo(t, bt.NewForeign, bt.Full(1), func(t *testing.T, m *move) {
		m.to.Declare("other", nil)
		m.to.Bind("q", "x", "#")
		m.to.Bind("other", "x", "#")
		m.through("x")
		m.Depth = func() (int, error) { return m.to.Queues.Len(m.to.ID("q")), nil }
		m.start("ab")
		bt.Pass(time.Hour)
		m.waitsFor("stopped after 6 attempts")
		m.to.Holds("other", "abbbbbb")
		m.to.Get("q")
		bt.Settle()
		m.hold("", "b")
	})
}

// A destination that is away for long costs the source no delivery.
func TestRetryingRunKeepsItsMessages(t *testing.T) {
	withMove(t, bt.Full(1), func(t *testing.T, m *move) {
		m.RetryOpen, m.Open = true, func() (*amqpclient.Channel, error) {
			if m.to.Away.Load() {
				return nil, errors.New("it is away")
			}
			return m.to.Outbound(), nil
		}
		m.start("ab")
		m.to.Away.Store(true)
		m.to.Disconnect()
		m.to.Get("q")
		bt.Pass(time.Minute)
		m.waitsFor("it is away")
		m.to.Away.Store(false)
		bt.Pass(lastRetry)
		m.hold("", "b")
		if m.to.Get("q").Headers["x-delivery-count"] == int64(1) {
			t.Error("the source has got the message back")
		}
	})
}

// The run itself waits in its write, and learns of the alarm only when that is over.
func TestAlarmIsReportedWhileAWriteWaits(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.Mode = transfer.OnPublish
		m.Address = func(d *amqpclient.Delivery) OutgoingMessage {
			d.Body = []byte(strings.Repeat("a", bt.MaxMessageSize))
			return OutgoingMessage{Content: d.Content}
		}
		m.to.Block("low on disk")
		m.start("aaaa")
		m.waitsFor("the destination blocks publishers: low on disk")
		m.to.Unblock()
		bt.Settle()
		if _, why := m.told(); why != nil {
			t.Errorf("after the alarm the run waits for: %v", why)
		}
	})
}

func TestADestinationThatConfirmsNothingIsReported(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.to.Queues.Hold(m.to.ID("q"))
		m.start("ab")
		bt.Pass(confirmStallLimit + alarmEvery)
		m.waitsFor("the destination has confirmed nothing")
		m.to.Queues.Release(m.to.ID("q"))
		bt.Pass(2 * confirmStallLimit)
		if moved, why := m.told(); why != nil || moved != 2 {
			t.Errorf("after the confirms the run has moved %d, and waits for: %v", moved, why)
		}
	})
}

func TestStoppedRunWaitsForOwedDeliveries(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.Count = 10
		m.start("a")
		m.stop()
		bt.Pass(fullPrefetchTimeout / 2)
		m.from.Publish("", "q", "bcdef")
		if err := m.end(); !errors.Is(err, context.Canceled) {
			t.Errorf("the run ends with %v", err)
		}
		m.hold("f", "abcde")
	})
}

// Warren closes a connection for such a key, which would end the runs of other queues, too.
func TestKeyThatIsNotUTF8IsInTheWay(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.Attempts = 3
		m.Address = func(d *amqpclient.Delivery) OutgoingMessage {
			if string(d.Body) == "X" {
				d.RoutingKey = "\xff"
			}
			return OutgoingMessage{Content: d.Content}
		}
		m.start("abXc")
		err := m.end()
		bt.Says(t, err, `routing key "\xff") is in the way`)
		if !errors.Is(err, field.ErrUnsendable) {
			t.Errorf("%v does not count as lasting", err)
		}
		m.hold("Xc", "ab")
	})
}

// If the run's node died now, a queue without a consumer would look empty, and the next node would delete it with the held messages.
func TestStoppedRunKeepsItsOwnQueueInUse(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.OwnQueue = true
		m.to.Queues.Hold(m.to.ID("q"))
		m.start("abc")
		m.stop()
		bt.Pass(time.Second)
		m.from.Do(func(ch *rabbit.Channel) error {
			q, err := ch.QueueDeclarePassive("q", true, false, false, false, nil)
			if q.Consumers != 1 {
				t.Errorf("the queue has %d consumers while the run holds its messages", q.Consumers)
			}
			return err
		})
		m.to.Queues.Release(m.to.ID("q"))
		bt.Says(t, m.end(), context.Canceled.Error())
		m.hold("", "abc")
	})
}
