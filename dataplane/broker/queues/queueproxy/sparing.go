package queueproxy

import (
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
)

// NewGiveBackChannel makes an internal channel that publishes quarantined messages back to their queue. A full queue refuses these
// messages. Otherwise the queue flags them as redelivered, since a consumer may have had them before. The marks in the channel's number
// tell the master so.
func (t *Table) NewGiveBackChannel(to Receiver) *Channel {
	return t.NewChannel(origin.Channel{Channel: t.lastInternalChannel.Add(1) | protocol.ResendMark | protocol.GiveBackMark}, to)
}

// NewOperatorChannel makes an internal channel that publishes an operator's messages. With spare, a full queue refuses them whatever its
// overflow setting is, so they push no message out and make no dead letters.
func (t *Table) NewOperatorChannel(to Receiver, spare bool) *Channel {
	if !spare {
		return t.NewInternalChannel(to)
	}
	return t.NewChannel(origin.Channel{Channel: t.lastInternalChannel.Add(1) | protocol.ResendMark}, to)
}
