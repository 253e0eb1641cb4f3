package receivebuffer

import (
	"io"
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
		{200 << 10, func(size int64) { socket.Shrink(size) }, true},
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

// The kernel would drop the data that the sender has been allowed to send, if the buffer became too small for them.
func TestBufferKeepsRoomForItsWindow(t *testing.T) {
	const small = 128 << 10
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sender, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer sender.Close()
	receiver, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer receiver.Close()
	raw, err := receiver.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	socket := Descriptor(func(f func(int)) { _ = raw.Control(func(fd uintptr) { f(int(fd)) }) })
	transfer := func() {
		piece := make([]byte, 16<<10)
		for range 256 {
			if _, err := sender.Write(piece); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(receiver, piece); err != nil {
				t.Fatal(err)
			}
		}
	}
	socket.Enlarge(2*mib, false)
	transfer()
	var window uint32 // stays 0 on a kernel that reports none
	socket(func(fd int) {
		if about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			window = about.Rcv_wnd
		}
	})
	if socket.Shrink(small); socket.Size() < int64(window) {
		t.Errorf("the buffer has %d bytes, and its window %d", socket.Size(), window)
	}
	transfer()
	if !socket.Shrink(small) || socket.Size() != small {
		t.Errorf("after the window was used up, the buffer has %d bytes", socket.Size())
	}
}
