package receivebuffer

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestKernelShrinksAndEnlarges(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	socket := Descriptor(func(f func(int)) { _ = raw.Control(func(fd uintptr) { f(int(fd)) }) })
	option := func(name int) (value int) {
		socket(func(fd int) { value, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, name) })
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	if rt := socket.RoundTrip(); rt <= 0 || rt > time.Minute {
		t.Errorf("the round trip is %v", rt)
	}
	for _, step := range []struct {
		size  int64
		do    func(int64)
		fixed bool
	}{
		{200 << 10, socket.Shrink, true},
		{2 * mib, func(size int64) { socket.Enlarge(size, false) }, true},
		{4 * mib, func(size int64) { socket.Enlarge(size, true) }, false},
	} {
		step.do(step.size)
		fixed := option(unix.SO_BUF_LOCK)&unix.SOCK_RCVBUF_LOCK != 0
		if size := socket.Size(); size < step.size/2 || size > 2*step.size || fixed != step.fixed || option(unix.SO_RCVLOWAT) != 1 {
			t.Errorf("for %d bytes, the buffer has %d, and is fixed: %t", step.size, size, fixed)
		}
	}
	conn.Close()
	if NewBudget(nil).Open(socket) != nil {
		t.Error("a closed socket has an account")
	}
}
