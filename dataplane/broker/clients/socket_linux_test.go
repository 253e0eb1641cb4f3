package clients

import (
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/metadata/base/must"
)

func listenWith(t *testing.T, conf string) *net.TCPListener {
	t.Helper()
	cfg, _, err := config.Parse("f", []byte(conf))
	must.Succeed(t, err)
	cfg.Listeners = []config.Listener{{Host: "127.0.0.1"}}
	listeners, err := NewListeners(cfg, machine.Real{}, slog.New(slog.DiscardHandler))
	must.Succeed(t, err)
	open, err := listeners.open()
	must.Succeed(t, err)
	t.Cleanup(func() { _ = open[0].Close() })
	return open[0].(tunedListener).Listener.(*net.TCPListener)
}

func withSocket(t *testing.T, c syscall.Conn, use func(fd int)) {
	t.Helper()
	raw, err := c.SyscallConn()
	must.Succeed(t, err)
	must.Succeed(t, raw.Control(func(fd uintptr) { use(int(fd)) }))
}

func TestBacklog(t *testing.T) {
	withSocket(t, listenWith(t, "tcp_listen_options.backlog = 7"), func(fd int) {
		about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		must.Succeed(t, err)
		if about.Sacked != 7 { // where Linux reports a listener's backlog
			t.Errorf("the backlog is %d", about.Sacked)
		}
	})
}

func TestTypeOfServiceAndSendTimeout(t *testing.T) {
	listener := listenWith(t, "tcp_listen_options.tos = 32\ntcp_listen_options.send_timeout = 100")
	client, err := net.Dial("tcp", listener.Addr().String())
	must.Succeed(t, err)
	defer client.Close()
	server, err := listener.AcceptTCP()
	must.Succeed(t, err)
	defer server.Close()
	withSocket(t, server, func(fd int) {
		if tos, err := unix.GetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TOS); tos != 32 {
			t.Errorf("the type of service is %d (%v)", tos, err)
		}
	})
	must.Succeed(t, server.SetWriteDeadline(time.Now().Add(time.Minute)))
	for block := make([]byte, 64<<10); err == nil; { // the client reads nothing
		_, err = server.Write(block)
	}
	if !errors.Is(err, syscall.ETIMEDOUT) {
		t.Errorf("sending ended with %v", err)
	}
}
