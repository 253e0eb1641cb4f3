package link

import (
	"testing"
	"time"
)

func TestRemovedPeerStretchesNoTimeout(t *testing.T) {
	a, b := pair(t, nil)
	a.Transport.peer(b.Node()).trips.median.Store(int64(time.Second))
	if got := a.Timeout(time.Second); got != (1+TripsPerRequest)*time.Second {
		t.Errorf("with a distant peer, the timeout is %v", got)
	}
	a.SetPeers(nil)
	if got := a.Timeout(time.Second); got != time.Second {
		t.Errorf("without peers, the timeout is %v", got)
	}
}
