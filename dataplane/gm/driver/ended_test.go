package driver

import (
	"testing"

	"warren/dataplane/link"
)

func TestForgottenGroupLeavesNothing(t *testing.T) {
	h := &Host{cfg: Config{EarlyFrames: 8, EarlyBytes: 64}}
	const group = 7
	frame := []byte{group, 'x'}
	h.noteLeft(group)
	h.onRingFrame(link.PeerID{Node: "b"}, frame)
	h.Forget(group)
	h.onRingFrame(link.PeerID{Node: "b"}, frame)
	if h.aside.count > 0 || len(h.left) > 0 {
		t.Errorf("%d frames and %d groups are kept", h.aside.count, len(h.left))
	}
}
