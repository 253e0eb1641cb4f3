package simulation

import (
	"sync"

	"warren/integration/simulation/trace"
)

// The situations in which confirmed messages are at risk. A run counts the histories that reach each of them, because a
// check that passes proves nothing about a situation that never arose.
const (
	unsynchronisedPromotion = "an unsynchronised copy is promoted"
	backlogAway             = "a queue runs without messages that an absent copy holds"
	divergedCopy            = "an absent copy has diverged"
	severalDivergedCopies   = "several absent copies have diverged"
	purgeWhileAway          = "a queue is purged while messages are absent"
	expiryWhileAway         = "an absent message expires"
	lastDiskDestroyed       = "the last disk with a message is destroyed"
	manualRefill            = "a copy is filled again under manual synchronisation"
	twoDisksDuringFault     = "a confirm has two disks while a node is unfit"
	confirmOnOneDisk        = "a confirm has one disk"
	faultAfterEarlyConfirm  = "a fault begins while no disk has a confirmed message"
	groupsAltered           = "a queue with groups is altered"
	groupsAwaitBacklog      = "a queue with groups runs without its backlog"
)

// The situations in which the return of a backlog might repeat messages, cost too much, or leave a loss reported.
const (
	heldBacklogAway     = "a worker holds messages that the new master lacks"
	unconfirmedTail     = "an unsynchronised mirror takes over from a master with an unconfirmed tail"
	crashBeforeBaseline = "a master crashes while a stale mirror is in the view without its baseline"
	namedMirrorFails    = "an unsynchronised mirror crashes as soon as it is named master"
	returnWithGaps      = "the bytes of a return with many gaps are measured"
	unknownLoss         = "a promoted mirror cannot tell how many messages it lacks"
	unfillableHolder    = "a holder returns that cannot be filled"
	restartBeforeReturn = "the new master restarts before the old one returns"
	moveBeforeReturn    = "the new master moves before the old one returns"
	lossesChecked       = "a queue must report no loss after a promotion"
)

// The situations in which an alarm might never end.
const (
	memoryAlarmOfWaitingPublishes = "waiting publishes raise a memory alarm"
	diskAlarmOfBacklogs           = "backlogs raise a disk alarm"
)

// The situations in which an undeletion might lose messages.
const (
	undeletedQueue        = "a queue is undeleted"
	undeletedVHost        = "a virtual host is undeleted"
	undeletedUnderNewName = "a queue is undeleted under a new name"
	undeletedWithLoss     = "an undeleted queue has a reported loss"
)

// The situations in which removed messages might be missed or revealed.
const (
	removalsReplayed  = "removed messages are replayed"
	removalsWhileAway = "removed messages are searched while a node is away"
	removalsUnknown   = "a search lacks removed messages, and says so"
	removalsForgotten = "removed messages are forgotten"
)

// The situations in which a change of the topology must have named its loss. changeEnds is followed by a kind of route.
const (
	changeCostsMessages = "a change costs messages"
	changeCostsCopies   = "a change costs copies"
	changeEnds          = "a change ends "
)

// outageEnded, followed by a mastership.OutageKind, is the situation in which an outage of that kind was checked.
const outageEnded = "an outage ends as predicted: "

// situationReached is the text of a line of the trace whose subject is a situation.
const situationReached = "the situation is reached"

// situations records the first time that a history reaches each situation.
type situations struct{ seen sync.Map }

func (s *situations) reach(situation string) {
	if _, before := s.seen.LoadOrStore(situation, true); !before {
		recording.add(trace.Note, situation, situationReached)
	}
}
