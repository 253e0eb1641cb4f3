package alarms

import (
	"maps"
	"slices"
	"time"

	"warren/dataplane/link"
)

// FrameAlarm is the kind of the frame by which a node tells its Set, one byte.
const FrameAlarm link.FrameKind = 36

// relinkTime is how long a link may take to come back on another route. A peer that stays away for longer could not say that its alarm is over.
const relinkTime = 3 * time.Second

// loss is the end of a link.
type loss struct {
	peer link.PeerID
	at   time.Time
}

// LinkUp tells a peer what this node is short of. A link that cannot take it is about to end, and the next one begins with it.
func (a *Alarms) LinkUp(to link.PeerID) {
	a.telling.Lock()
	defer a.telling.Unlock()
	_ = a.cfg.Links.SendTo(to, FrameAlarm, []byte{byte(a.Own())})
}

// LinkDown notes that a peer's word is getting old. Its alarm holds meanwhile, since a link also ends when it changes its route.
func (a *Alarms) LinkDown(from link.PeerID) {
	a.hearing.Lock()
	if _, known := a.unlinked[from.Node]; !known {
		a.unlinked[from.Node] = loss{from, time.Now()}
	}
	a.hearing.Unlock()
	a.forgetGone()
}

// forgetGone ends the alarms of the peers that are down or stay without a link. They say them again when they are back.
func (a *Alarms) forgetGone() {
	a.hearing.Lock()
	defer a.hearing.Unlock()
	for _, node := range slices.Sorted(maps.Keys(a.unlinked)) {
		if lost := a.unlinked[node]; time.Since(lost.at) >= relinkTime || !a.cfg.Up(lost.peer) {
			delete(a.unlinked, node)
			a.take(node, 0)
		}
	}
}

func (a *Alarms) told(from link.PeerID, body []byte) {
	if len(body) != 1 {
		a.cfg.Log.Warn("cannot read an alarm of a peer", "peer", from.Node)
		return
	}
	a.hearing.Lock()
	defer a.hearing.Unlock()
	delete(a.unlinked, from.Node)
	a.take(from.Node, Set(body[0]))
}
