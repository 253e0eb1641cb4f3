package mastership

import "warren/metadata/state"

// Unseen tracks whether an earlier master may have delivered messages of which this copy has not heard. A master tells
// its mirrors of a delivery, but does not wait until they know. So only a master that has handed the queue over in
// order has told everything; after any other, the next one gives all messages the redelivered flag.
type Unseen struct {
	Self    string
	Crashed bool // this node's last process crashed, so its disk may lack the last deliveries

	otherMaster bool // another node has been master since this copy last was
	ownCrash    bool // this copy continues a queue that was down, from such a disk
	failover    bool // a master has left without a successor that it had named
}

// Note takes a change of the queue's record.
func (u *Unseen) Note(was, now *state.Queue) {
	if u.Crashed && now.Master == u.Self && now.Status == state.QueueRunning && len(now.LastSynchronised) > 0 {
		u.ownCrash, u.failover = true, true
	}
	if now.Epoch == was.Epoch || was.Master == u.Self {
		return
	}
	u.otherMaster = true
	if master, ok := was.Member(was.Master); !ok || master.State != state.MemberUp || !InView(now, master) {
		u.failover = true
	}
}

// Begin says which messages get the flag in a term of this copy: those that it holds, and those that nodes publish
// again. handedOver is whether it has heard the master before it end its term. The latter messages may have been
// delivered several masters ago, since nothing limits when a node repeats them.
func (u *Unseen) Begin(handedOver bool) (held, repeated bool) {
	held = u.ownCrash || u.otherMaster && !handedOver
	u.ownCrash, u.otherMaster = false, false
	return held, held || u.failover
}
