package receivebuffer

import (
	"io"
	"net"
	"testing"
	"time"
)

func socketPair(t *testing.T) (sender net.Conn, receiver *net.TCPConn, socket Descriptor) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if sender, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sender.Close() })
	if receiver, err = l.(*net.TCPListener).AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { receiver.Close() })
	raw, err := receiver.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	return sender, receiver, func(f func(int)) { _ = raw.Control(func(fd uintptr) { f(int(fd)) }) }
}

func TestOnlyEnlargeChangesTheSize(t *testing.T) {
	sender, receiver, socket := socketPair(t)
	if !socket.TakeOver() {
		t.Fatal("the socket is not taken over")
	}
	for _, window := range []int64{0, mib / 2, 2 * mib} {
		socket.Enlarge(window)
		size := socket.Size()
		sent := make(chan error, 1)
		go func() { _, err := sender.Write(make([]byte, 32*mib+1)); sent <- err }()
		if _, err := io.ReadFull(receiver, make([]byte, 32*mib+1)); err != nil || <-sent != nil {
			t.Fatal(err)
		}
		if size < window || socket.Size() != size {
			t.Errorf("for a window of %d, the size is %d, and %d after traffic", window, size, socket.Size())
		}
	}
	if traffic, roundTrip := socket.Traffic(); traffic < 10<<10 || roundTrip <= 0 || roundTrip > time.Minute {
		t.Errorf("the traffic is %d bytes in %v", traffic, roundTrip)
	}
}

func TestConfiguredOrClosedSocketHasNoAccount(t *testing.T) {
	for name, prepare := range map[string]func(*net.TCPConn) error{
		"configured": func(c *net.TCPConn) error { return c.SetReadBuffer(64 << 10) }, "closed": (*net.TCPConn).Close,
	} {
		_, receiver, socket := socketPair(t)
		if err := prepare(receiver); err != nil || newBudget().Open(socket) != nil {
			t.Errorf("a socket that is %s has an account (%v)", name, err)
		}
	}
}

func TestKernelHasTheBufferDuringAPause(t *testing.T) {
	_, _, socket := socketPair(t)
	account := newBudget().Open(socket)
	for _, paused := range []bool{true, false} {
		account.SetPaused(paused)
		if kernelHadIt := socket.TakeOver(); kernelHadIt != paused {
			t.Errorf("paused: %t, and the kernel has the buffer: %t", paused, kernelHadIt)
		}
		socket.HandBack()
	}
}
