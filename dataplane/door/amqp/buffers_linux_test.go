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

func TestReceiveBuffersOfAllClientsAreBounded(t *testing.T) {
	const clients, limit = 100, 32 << 20
	s, _ := serve(t, newFakeBroker(), Config{Memory: door.MemoryPlan{Incoming: memory.NewPool(limit)}})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	keeper := &socketKeeper{Listener: l}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(keeper) })
	defer serving.Wait()
	defer l.Close()
	sizeOf := func(i int) (size int) {
		keeper.mu.Lock()
		defer keeper.mu.Unlock()
		raw, err := keeper.sockets[i].SyscallConn()
		if err != nil || raw.Control(func(fd uintptr) { size, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF) }) != nil {
			t.Fatalf("socket %d is closed", i)
		}
		return size
	}
	growth, message := 0, rabbit.Publishing{Body: make([]byte, 100_000)}
	for i := range clients {
		conn, err := rabbit.Dial("amqp://guest:guest@" + l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ch := open(t, conn)
		initial := sizeOf(i)
		for range 40 {
			if err := ch.Publish("", "nowhere", false, false, message); err != nil {
				t.Fatal(err)
			}
		}
		if err := ch.Qos(1, 0, false); err != nil { // the answer shows that the messages were read
			t.Fatal(err)
		}
		growth += sizeOf(i) - initial
	}
	if growth == 0 || growth > 3*limit {
		t.Errorf("the buffers have grown by %d bytes", growth)
	}
}
