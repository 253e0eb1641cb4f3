package mastership

import (
	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// RedeliveryTracker tracks whether an earlier master may have delivered messages without this copy's knowledge. A master broadcasts each delivery to
// its mirrors, but does not wait until they have received that. So the mirrors know all deliveries only after an orderly handover. After
// any other change of master, the new one gives all messages the redelivered flag.
type RedeliveryTracker struct {
	Self    string
	Crashed bool // this node's last process crashed, so its disk may lack the last deliveries

	otherMaster bool // another node has been master since this copy last was
	ownCrash    bool // this copy continues a queue that was down, after such a crash
	failover    bool // a master has left without handing over to a successor
}

// Note takes a change of the queue's record. It remembers whether another node has been master, whether a master has failed, and
// whether this copy continues the queue after a crash of its own.
func (u *RedeliveryTracker) Note(was, now *state.Queue) {
	// LastSynchronised is set when a queue goes down, and kept until its revived master acts. So this copy is just continuing a queue that
	// was down.
	if u.Crashed && now.Master == u.Self && now.Status == state.QueueRunning && len(now.LastSynchronised) > 0 {
		u.ownCrash, u.failover = true, true
	}
	// While a queue is down, the record's Master can change without a new epoch, and then names the member that the queue waits for. For
	// example, an operator removes the last master's node from the cluster (MasterForgotten), and the record names this node. The removed
	// master may still have delivered messages, so the change counts as a failover.
	waitsForHeir := now.Status == state.QueueDown && now.Epoch == was.Epoch && now.Master != was.Master
	if now.MasterForgotten || waitsForHeir { // the record may name this node although it was not the last master
		u.otherMaster, u.failover = true, true
	}
	if now.Epoch == was.Epoch || was.Master == u.Self {
		return
	}
	u.otherMaster = true
	// The change of master is a failover unless the old master was up and is still in the view.
	if master, ok := was.Member(was.Master); !ok || master.State != state.MemberUp || !InView(now, master) {
		u.failover = true
	}
}

// Begin is called when this copy becomes master, and says which messages get the redelivered flag. held covers the messages that the copy
// has. repeated covers the unconfirmed publishes that the publishers' nodes send again after a change of master. An earlier master may have
// delivered such a publish, even several masters ago, so any past failover sets repeated.
func (u *RedeliveryTracker) Begin(t mirror.Term) (held, repeated bool) {
	incomplete := t.Lossy || t.MissedEpochs // this copy has missed operations of earlier masters
	untold := u.otherMaster && !t.HandedOver
	held = u.ownCrash || incomplete || untold
	u.failover = u.failover || incomplete
	u.ownCrash, u.otherMaster = false, false
	return held, held || u.failover
}
