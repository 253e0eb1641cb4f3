package liveness

import (
	"context"

	"warren/dataplane/link"
)

// serveOlder answers the question of a new master before version 0.4: has this node heard all that the last one sent?
// It would take a missing answer for a yes. After a no it flags all messages, as this version does.
func serveOlder(links *link.Transport) {
	links.HandleCall("detector.heard-all", func(context.Context, link.PeerID, []byte) ([]byte, error) {
		return []byte{0}, nil
	})
}
