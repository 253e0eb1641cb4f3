//go:build ci

package link

import (
	"bytes"
	"fmt"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/link/fair"
)

// onSocket calls f with the descriptor of the socket below a session.
func onSocket(t *testing.T, s *session, f func(fd int) error) {
	t.Helper()
	raw, err := rawSocket(s.conn).(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var failed error
	if err := raw.Control(func(fd uintptr) { failed = f(int(fd)) }); err != nil || failed != nil {
		t.Fatal(err, failed)
	}
}

// slowedDownLink returns a link on which BBR has measured the bandwidth, and now holds back a backlog of bytes.
func slowedDownLink(t *testing.T) *session {
	t.Helper()
	a, b := pair(t, nil)
	s, err := a.currentSession("b@h")
	if err != nil {
		t.Fatal(err)
	}
	onSocket(t, s, func(fd int) error {
		if err := unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr"); err != nil {
			return fmt.Errorf("bbr must be listed in net.ipv4.tcp_allowed_congestion_control, unless root runs the test: %w", err)
		}
		return nil
	})
	send := func(body []byte) {
		if err := a.Send("b@h", testKind, body); err != nil {
			t.Fatal(err)
		}
		b.waitFrame(t, body)
	}
	for i := range byte(20) { // the kernel does not pace the first ten packets
		send(bytes.Repeat([]byte{i}, 1000))
	}
	onSocket(t, s, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE, 10) })
	// At ten bytes a second, the first packets of this frame are the last ones for the rest of the test.
	if err := a.Send("b@h", testKind, make([]byte, 1<<20)); err != nil {
		t.Fatal(err)
	}
	var before fair.TCPStats
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		now, _ := tcpStats(rawSocket(s.conn).(*net.TCPConn))
		if now.Unacknowledged > 0 && now == before {
			return s
		}
		before = now
	}
	t.Fatalf("the kernel holds no bytes back: %+v", before)
	return nil
}

func TestBBRMeasuresAnewOnlyOnALinkThatLosesPackets(t *testing.T) {
	s := slowedDownLink(t)
	bandwidth := func() (measured uint32) {
		s.t.Measure("b@h")
		onSocket(t, s, func(fd int) error {
			info, err := unix.GetsockoptTCPCCBBRInfo(fd, unix.IPPROTO_TCP, unix.TCP_CC_INFO)
			if err == nil {
				measured = info.Bw_lo | info.Bw_hi
			}
			return err
		})
		return measured
	}
	if bandwidth() == 0 {
		t.Fatal("BBR was restarted on a sound link")
	}
	s.p.losses.mu.Lock()
	s.p.losses.loss.Observe(fair.TCPStats{Packets: 600, Lost: 200, Arrived: 560_000})
	s.p.losses.mu.Unlock()
	// A probe of the kernel may give BBR a new measurement right after a restart, but not after two restarts in a row.
	if measured := min(bandwidth(), bandwidth()); measured != 0 {
		t.Errorf("BBR still relies on its measurement of %d bytes a second", measured)
	}
	onSocket(t, s, func(fd int) error {
		algorithm, err := unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
		if algorithm != "bbr" {
			t.Errorf("the link now uses %q", algorithm)
		}
		return err
	})
}
