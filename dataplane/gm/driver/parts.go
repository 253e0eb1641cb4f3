package driver

import "warren/dataplane/gm"

// BroadcastParts is Broadcast of a payload in two parts (gm.Group.BroadcastParts).
func (m *Member) BroadcastParts(class gm.Class, head, tail []byte) (uint64, error) {
	if m.left {
		return 0, ErrClosed
	}
	m.broadcast = true
	return m.group.BroadcastParts(head, tail, class)
}
