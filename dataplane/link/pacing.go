package link

import (
	"errors"
	"net"
)

// Linux's congestion control BBR interprets heavy losses as a rate limit. It then sends only at the rate that it has just measured, for 48
// round trips. If another link of the node was using up the limit at that moment, the measured rate is a few kilobytes a second. The link
// then stays that slow for many seconds although the line is free, and its heartbeats arrive too late (docs/design/network.md, Rate
// limits).

// restartSlowPacing has TCP measure the link anew if the link loses packets and TCP's own pacing holds its bytes back for too long. The link's writer
// cannot do that, because it may be blocked in a write.
func (p *peer) restartSlowPacing() {
	s, err := p.t.currentSession(p.node)
	if err != nil {
		return
	}
	tcp, isTCP := rawSocket(s.conn).(*net.TCPConn)
	if sound, _ := p.t.Quality(p.node); sound || !isTCP {
		return
	}
	if now, known := tcpStats(tcp); !known || !now.PacedTooSlowly() {
		return
	}
	if err := restartBBR(tcp); err != nil {
		s.reportFailedRestart(err)
	}
}

// reportFailedRestart tells the operator that the kernel has refused to restart BBR. It warns once for each connection, because restartSlowPacing tries
// again twice a second.
func (s *session) reportFailedRestart(err error) {
	if errors.Is(err, net.ErrClosed) {
		return
	}
	s.restartWarning.Do(func() {
		s.t.log.Warn("cannot restart the congestion control BBR, which holds a lossy link back; add bbr to "+
			"net.ipv4.tcp_allowed_congestion_control, and do not lock the route's congctl", "peer", s.id.Node, "error", err)
	})
}
