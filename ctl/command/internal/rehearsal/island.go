package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"warren/dataplane/broker/host/machine"
)

// internodeAddress is the address on which the temporary node is configured to listen for tools. No real port is opened.
const internodeAddress = "127.0.0.1:25672"

// offlineMachine is a machine.Machine that cuts the temporary node of a backup rehearsal off from the network. Its listeners exist only in memory,
// and only the one at internodeAddress can be dialled.
type offlineMachine struct {
	machine.Real

	mu    sync.Mutex
	tools *listener // nil until the node listens
}

// Listen implements machine.Machine.
func (i *offlineMachine) Listen(_ context.Context, _ net.ListenConfig, _, address string) (net.Listener, error) {
	at, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	l := &listener{at: at, arrivals: make(chan net.Conn), closed: make(chan struct{})}
	if at.Port == loopback.Port {
		i.mu.Lock()
		defer i.mu.Unlock()
		i.tools = l
	}
	return l, nil
}

// Dial implements machine.Machine.
func (i *offlineMachine) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	i.mu.Lock()
	l := i.tools
	i.mu.Unlock()
	if address != internodeAddress || l == nil {
		return nil, fmt.Errorf("connect to %s: the node of a rehearsal has no network", address)
	}
	near, far, err := socketPair()
	if err != nil {
		return nil, err
	}
	select {
	case l.arrivals <- far:
		return near, nil
	case <-l.closed:
		err = net.ErrClosed
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(err, near.Close(), far.Close())
}

type listener struct {
	at       net.Addr
	arrivals chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.arrivals:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.at }

var loopback = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 25672}

// localConn is an end of a socket pair that looks like a connection over loopback.
type localConn struct{ net.Conn }

func (localConn) LocalAddr() net.Addr  { return loopback }
func (localConn) RemoteAddr() net.Addr { return loopback }

// socketPair returns the two ends of a local connection. Unlike net.Pipe it has buffers, which are needed because both ends of a handshake
// may write at once.
func socketPair() (near, far net.Conn, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("connect to the temporary node: %w", err)
	}
	a, b := os.NewFile(uintptr(fds[0]), "tool"), os.NewFile(uintptr(fds[1]), "node")
	defer a.Close() // FileConn makes a descriptor of its own
	defer b.Close()
	if near, err = net.FileConn(a); err != nil {
		return nil, nil, err
	}
	if far, err = net.FileConn(b); err != nil {
		return nil, nil, errors.Join(err, near.Close())
	}
	return localConn{near}, localConn{far}, nil
}
