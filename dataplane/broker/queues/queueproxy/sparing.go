package queueproxy

import (
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
)

// NewGiveBackChannel is NewInternalChannel for quarantined messages that return to their queue, and needs state.FeatureRelease8. A
// full queue refuses them. The queue flags them as redelivered.
func (t *Table) NewGiveBackChannel(to Receiver) *Channel {
	return t.NewChannel(origin.Channel{Channel: t.internal.Add(1) | protocol.ResendMark | protocol.GiveBackMark}, to)
}

// NewOperatorChannel is NewInternalChannel for an operator's messages. With spare, a full queue
// refuses them whatever its overflow setting: they push nothing out, and make no dead letters.
func (t *Table) NewOperatorChannel(to Receiver, spare bool) *Channel {
	if !spare {
		return t.NewInternalChannel(to)
	}
	return t.NewChannel(origin.Channel{Channel: t.internal.Add(1) | protocol.ResendMark}, to)
}
