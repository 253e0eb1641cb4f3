package bridge

import (
	"bytes"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/base/memory"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// testDisk is a spool that counts its open files.
type testDisk struct {
	dir  string
	full bool
	open atomic.Int64
}

type testFile struct {
	*os.File
	disk *testDisk
}

func (d *testDisk) HasRoom(int64) bool { return !d.full }

func (d *testDisk) Create() (amqpclient.SpoolFile, error) {
	f, err := os.CreateTemp(d.dir, "")
	d.open.Add(1)
	return testFile{f, d}, err
}

func (f testFile) Close() error {
	f.disk.open.Add(-1)
	return f.File.Close()
}

// keepUnroutable gives a move a window of 1 MiB and a disk. Each message goes to amq.topic with its first letter as the key,
// and the destination routes only the key "g". It returns the number of publishes, too.
func (m *move) keepUnroutable() (*amqpclient.Budget, *testDisk, *atomic.Int64) {
	disk, published := &testDisk{dir: m.t.TempDir()}, &atomic.Int64{}
	budget := &amqpclient.Budget{Pool: memory.NewPool(4 << 20), Spool: disk}
	c, err := Dialer{Local: bt.Local(m.from), Budget: budget}.Dial(m.t.Context(), parameter.URI{IsLocal: true}, "/", "")
	must.Succeed(m.t, err)
	m.t.Cleanup(c.Close)
	m.Source, err = c.Channel()
	must.Succeed(m.t, err)
	m.to.Bind("q", "amq.topic", "g")
	m.Unroutable, m.Sizes, m.Progress = KeepUnroutable, &SizeEstimator{}, DiscardProgress()
	m.Progress.Set(Running)
	m.Prepare = func(*amqpclient.Channel, *OutgoingMessage) error { published.Add(1); return nil }
	m.Address = func(d *amqpclient.Delivery) OutgoingMessage {
		body, err := d.ReadBody()
		d.Exchange, d.RoutingKey = "amq.topic", string(body[:1])
		return OutgoingMessage{Content: d.Content, Err: err}
	}
	return budget, disk, published
}

// sendLarge puts n messages of 300 KiB with the key "u" into the source queue, and returns their bodies.
func (m *move) sendLarge(n int) (bodies string) {
	for i := range n {
		body := append([]byte("u"), bytes.Repeat([]byte{byte(i)}, 300<<10)...)
		m.from.Send(amqpclient.Content{RoutingKey: "q", Body: body})
		bodies += string(body)
	}
	return bodies
}

func (m *move) arrived() string { return strings.Join(m.to.Queues.Bodies(m.to.ID("q")), "") }

func TestKeptMessagesTakeNoRoomInTheWindow(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		budget, disk, _ := m.keepUnroutable()
		m.Window = 1000
		large := m.sendLarge(40)
		routable := strings.Repeat("g", 2000) // more than a consumer gets beyond its prefetch in bytes
		m.start(routable)
		m.to.Holds("q", routable)
		if used := budget.Used(); used != 0 {
			t.Errorf("the kept messages take %d bytes of the budget", used)
		}
		m.to.Bind("q", "amq.topic", "u")
		bt.Pass(lastRetry)
		m.from.Holds("q", "")
		if m.arrived() != routable+large || budget.Used() != 0 || disk.open.Load() != 0 {
			t.Errorf("%d bytes have arrived, %d are in memory, and %d files are open", len(m.arrived()), budget.Used(), disk.open.Load())
		}
	})
}

func TestEndOfARunFreesItsKeptMessages(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		budget, disk, _ := m.keepUnroutable()
		m.sendLarge(3)
		m.start("")
		m.stop()
		bt.Says(t, m.end(), "canceled")
		if n := m.from.Queues.Len(m.from.ID("q")); n != 3 || budget.Used() != 0 || disk.open.Load() != 0 {
			t.Errorf("the source has %d messages, %d bytes are in memory, and %d files are open", n, budget.Used(), disk.open.Load())
		}
	})
}

func TestWithoutDiskSpaceKeptMessagesFillHalfTheWindow(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		_, disk, _ := m.keepUnroutable()
		disk.full = true
		m.Window = 1
		large := m.sendLarge(5)
		m.start("g")
		bt.Pass(time.Minute)
		m.to.Holds("q", "")
		bt.Says(t, m.Progress.read().Reason, "no room to keep more")
		m.to.Bind("q", "amq.topic", "u")
		bt.Pass(lastRetry)
		m.from.Holds("q", "")
		if m.arrived() != large+"g" {
			t.Errorf("%d bytes have arrived, want %d", len(m.arrived()), len(large)+1)
		}
	})
}

func TestRunStopsTakingMessagesAtTheLimitOfKeptOnes(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.keepUnroutable()
		m.maxKeptOverride = 20
		many := strings.Repeat("u", 30)
		m.start(many + "g")
		bt.Pass(time.Minute)
		m.hold(many+"g", "")
		bt.Says(t, m.Progress.read().Reason, "no room to keep more")
		m.to.Bind("q", "amq.topic", "u")
		bt.Pass(lastRetry)
		m.from.Holds("q", "")
		if got := m.arrived(); len(got) != len(many)+1 {
			t.Errorf("%q has arrived", got)
		}
	})
}

func TestRoundPublishesOneMessageOfARoute(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		_, _, published := m.keepUnroutable()
		m.start(strings.Repeat("u", 100))
		bt.Pass(time.Minute)
		before := published.Load()
		bt.Pass(10 * lastRetry)
		if n := published.Load() - before; n != 10 {
			t.Errorf("ten rounds have published %d messages", n)
		}
	})
}

func TestDelayedMessageIsNotMandatoryAtARabbitMQ(t *testing.T) {
	withMoveTo(t, bt.NewForeign, nil, func(t *testing.T, m *move) {
		m.keepUnroutable()
		for body, delay := range map[string]int64{"delayed": 1000, "was delayed": -1000} {
			headers := property.WithIntegerHeader(message.Message{}, "x-delay", delay).Properties
			m.from.Send(amqpclient.Content{RoutingKey: "q", Properties: headers, Body: []byte(body)})
		}
		m.start("")
		m.from.Holds("q", "was delayed")
	})
}
