package queuehost

import (
	"fmt"
	"maps"
	"sync"

	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// maxSyncMessage limits the size of a reassembled message. It allows for the largest message body plus the rest of its batch.
const maxSyncMessage = 600 << 20

// syncParts reassembles synchronisation messages that arrive in several frames. The partial messages belong to the link and not to a copy
// of a queue, because a copy may be closed or replaced between two frames, and must not mistake the remainder for a whole message.
type syncParts struct {
	mu    sync.Mutex
	begun map[syncSender][]byte
}

type syncSender struct {
	node  protocol.NodeID
	queue backingqueue.ID
}

// add adds a frame, and returns the message once it is complete. more says that the message continues in the next frame.
func (p *syncParts) add(from syncSender, part []byte, more bool) (whole []byte, err error) {
	p.mu.Lock()
	whole, begun := p.begun[from]
	delete(p.begun, from)
	p.mu.Unlock()
	switch {
	case !begun && !more:
		return part, nil
	case len(whole)+len(part) > maxSyncMessage:
		return nil, fmt.Errorf("synchronisation message from %s is larger than %d bytes", from.node.Name, maxSyncMessage)
	}
	whole = bigcopy.Append(whole, part)
	if !more {
		return whole, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.begun == nil {
		p.begun = map[syncSender][]byte{}
	}
	p.begun[from] = whole
	return nil, nil
}

// forget drops the partial messages from a node whose link has ended.
func (p *syncParts) forget(node protocol.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.begun, func(from syncSender, _ []byte) bool { return from.node == node })
}

// takeSyncPart handles a frame of a synchronisation, and hands each complete message to the queue's copy, if there is one.
func (h *Host) takeSyncPart(from protocol.NodeID, queue backingqueue.ID, part []byte, more bool) error {
	whole, err := h.syncParts.add(syncSender{from, queue}, part, more)
	if err != nil || more {
		return err
	}
	if c := h.copy(queue); c != nil {
		c.do(func() error {
			if c.replica == nil {
				return nil
			}
			return c.replica.SyncMessage(from.Name, from.Incarnation, whole)
		})
	}
	return nil
}
