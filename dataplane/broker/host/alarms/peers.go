package alarms

import (
	"maps"
	"slices"
	"time"

	"warren/dataplane/link"
)

// FrameAlarm is the kind of the frame by which a node announces its alarms, as a Set in one byte.
const FrameAlarm link.FrameKind = 36

// relinkTime is how long a peer's alarm outlasts its link, which may come back on another route. After that the alarm is dropped, because
// an absent peer could not announce its end.
const relinkTime = 3 * time.Second

// linkLoss records when the link to a peer has ended.
type linkLoss struct {
	peer link.PeerID
	at   time.Time
}

// LinkUp sends this node's alarms to a peer. An error is ignored, because a link that cannot take the frame is about to end, and the next
// link begins with it.
func (a *Alarms) LinkUp(to link.PeerID) {
	a.sendMu.Lock()
	defer a.sendMu.Unlock()
	_ = a.cfg.Links.SendTo(to, FrameAlarm, []byte{byte(a.Local())})
}

// LinkDown records that the link to a peer has ended. The peer's alarm stays in effect for up to relinkTime, since a link also ends when it
// changes its route.
func (a *Alarms) LinkDown(from link.PeerID) {
	a.unlinkedMu.Lock()
	if _, known := a.unlinked[from.Node]; !known {
		a.unlinked[from.Node] = linkLoss{from, time.Now()}
	}
	a.unlinkedMu.Unlock()
	a.dropAlarmsOfGonePeers()
}

// dropAlarmsOfGonePeers ends the alarms of the peers that are down, or have had no link for relinkTime. They announce their alarms again when they are
// back.
func (a *Alarms) dropAlarmsOfGonePeers() {
	a.unlinkedMu.Lock()
	defer a.unlinkedMu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(a.unlinked)) {
		if lost := a.unlinked[node]; time.Since(lost.at) >= relinkTime || !a.cfg.Up(lost.peer) {
			delete(a.unlinked, node)
			a.take(node, 0) // records the empty Set as the peer's alarms
		}
	}
}

// handleAlarmFrame handles a FrameAlarm from a peer.
func (a *Alarms) handleAlarmFrame(from link.PeerID, body []byte) {
	if len(body) != 1 {
		a.cfg.Log.Warn("cannot read an alarm of a peer", "peer", from.Node)
		return
	}
	a.unlinkedMu.Lock()
	defer a.unlinkedMu.Unlock()
	delete(a.unlinked, from.Node)
	a.take(from.Node, Set(body[0]))
}
