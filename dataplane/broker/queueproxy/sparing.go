package queueproxy

import (
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
)

// NewOperatorChannel is NewInternalChannel for an operator's messages. With spare, which needs state.FeatureRelease5, a full queue
// refuses them whatever its overflow setting: they push nothing out, and make no dead letters.
func (t *Table) NewOperatorChannel(to Receiver, spare bool) *Channel {
	if !spare {
		return t.NewInternalChannel(to)
	}
	return t.NewChannel(origin.Channel{Channel: t.internal.Add(1) | protocol.ResendMark}, to)
}
