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
)

func listenWith(t *testing.T, conf string) *net.TCPListener {
	t.Helper()
	cfg, _, err := config.Parse("f", []byte(conf))
	must(t, err)
	cfg.Listeners = []config.Listener{{Host: "127.0.0.1"}}
	listeners, err := NewListeners(cfg, machine.Real{}, slog.New(slog.DiscardHandler))
	must(t, err)
	open, err := listeners.open()
	must(t, err)
	t.Cleanup(func() { _ = open[0].Close() })
	return open[0].(tunedListener).Listener.(*net.TCPListener)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func withSocket(t *testing.T, c syscall.Conn, use func(fd int)) {
	t.Helper()
	raw, err := c.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { use(int(fd)) }))
}

func TestBacklog(t *testing.T) {
	withSocket(t, listenWith(t, "tcp_listen_options.backlog = 7"), func(fd int) {
		about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		must(t, err)
		if about.Sacked != 7 { // where Linux reports a listener's backlog
			t.Errorf("the backlog is %d", about.Sacked)
		}
	})
}

func TestTypeOfServiceAndSendTimeout(t *testing.T) {
	listener := listenWith(t, "tcp_listen_options.tos = 32\ntcp_listen_options.send_timeout = 100")
	client, err := net.Dial("tcp", listener.Addr().String())
	must(t, err)
	defer client.Close()
	server, err := listener.AcceptTCP()
	must(t, err)
	defer server.Close()
	withSocket(t, server, func(fd int) {
		if tos, err := unix.GetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TOS); tos != 32 {
			t.Errorf("the type of service is %d (%v)", tos, err)
		}
	})
	must(t, server.SetWriteDeadline(time.Now().Add(time.Minute)))
	for block := make([]byte, 64<<10); err == nil; { // the client reads nothing
		_, err = server.Write(block)
	}
	if !errors.Is(err, syscall.ETIMEDOUT) {
		t.Errorf("sending ended with %v", err)
	}
}
