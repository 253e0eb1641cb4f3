package amqp

import (
	"net"
	"sync"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"warren/dataplane/base/memory"
	"warren/dataplane/door"
)

// socketKeeper is a listener that remembers the sockets that it has accepted.
type socketKeeper struct {
	net.Listener
	mu      sync.Mutex
	sockets []*net.TCPConn
}

func (k *socketKeeper) Accept() (net.Conn, error) {
	nc, err := k.Listener.Accept()
	if err == nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.sockets = append(k.sockets, nc.(*net.TCPConn))
	}
	return nc, err
}

// The test enlarges each buffer itself, because the kernel's own tuning depends on timing.
func TestReceiveBuffersOfAllClientsAreBounded(t *testing.T) {
	const clients, grown, limit = 40, 3 << 20, 32 << 20
	s, _ := serve(t, newFakeBroker(), Config{Memory: door.MemoryPlan{Incoming: memory.NewPool(1 << 20)}})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	keeper := &socketKeeper{Listener: l}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(keeper) })
	defer serving.Wait()
	defer l.Close()
	withSocket := func(i int, f func(fd int)) {
		keeper.mu.Lock()
		defer keeper.mu.Unlock()
		raw, err := keeper.sockets[i].SyscallConn()
		if err != nil || raw.Control(func(fd uintptr) { f(int(fd)) }) != nil {
			t.Fatalf("socket %d is closed", i)
		}
	}
	sizeOf := func(i int) (size int) {
		withSocket(i, func(fd int) { size, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF) })
		return size
	}
	var initial, wanted, sum int
	for i := range clients {
		conn, err := rabbit.Dial("amqp://guest:guest@" + l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ch := open(t, conn)
		initial += sizeOf(i)
		withSocket(i, func(fd int) {
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, grown/2) // the kernel makes room for so many bytes
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, 1)
		})
		wanted += sizeOf(i)
		if err := ch.Publish("", "nowhere", false, false, rabbit.Publishing{Body: make([]byte, 64<<10)}); err != nil {
			t.Fatal(err)
		}
		if err := ch.Qos(1, 0, false); err != nil { // the answer shows that the message was read
			t.Fatal(err)
		}
	}
	for i := range clients {
		sum += sizeOf(i)
	}
	if wanted-initial <= limit || sum-initial > limit+grown {
		t.Errorf("the buffers began with %d bytes, would have %d, and have %d", initial, wanted, sum)
	}
}
