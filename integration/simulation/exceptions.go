package simulation

import (
	"os"
	"time"
)

// exception is something that the checks let pass, because a documented limit allows it. Whatever else looks wrong
// is a fault of the product. TestExceptionsAreDocumented finds each limit on its page.
type exception struct {
	name   string
	passes string // what the checks let pass
	page   string // below docs
	limit  string // as it stands there
}

// exceptions are all of them.
var exceptions []*exception

func except(name, passes, page, limit string) *exception {
	exceptions = append(exceptions, &exception{name, passes, page, limit})
	return exceptions[len(exceptions)-1]
}

var (
	lostConsumer = except("lostConsumer",
		"what a consumer held or had just settled comes again, or goes to its successor, once its connection is lost",
		"applications/clients.md", "An acknowledgement that is under way when the connection ends may be lost, too.")
	automaticAck = except("automaticAck",
		"a message with automatic acknowledgement is missing that was published before a fault or the end of its consumer",
		"reference/rules/failures.md", "With automatic acknowledgement, a delivery is lost if a node, a link or the client's "+
			"connection fails while the delivery is under way.")
	lateDelivery = except("lateDelivery",
		"a consumer that is about to lose its connection gets a message out of turn, or after its repetition",
		"reference/rules/failures.md", "A node that was suspended or cut off can also hand a delivery to its consumer after another "+
			"consumer has got the message again.")
	uncountedDelivery = except("uncountedDelivery",
		"deliveries that were never confirmed do not count against the prefetch",
		"reference/rules/failures.md", "A delivery whose message was never confirmed can be lost with the old master. It then stops "+
			"counting against the prefetch")
	countsUnderWay = except("countsUnderWay",
		"up to mostInDoubt delivery counts in a row are wrong",
		"reference/rules/failures.md", "The count can be off only for messages that were on their way to or from a consumer when a "+
			"node or a link failed, or for more than a second when the master moved.")
	untoldAttempt = except("untoldAttempt",
		"a delivery count is too low when the message has gone to another consumer",
		"design/mirroring.md", "| It reached its consumer, but the mirrors did not hear of it. | one too low |")
	earlyRetry = except("earlyRetry",
		"as many retries in a row come early as one consumer can have given back at once",
		"applications/retries.md", "After a crash or a broken link, a message may come early.")
	sharedTime = except("sharedTime",
		"messages expire, or are due, up to skew from their time",
		"design/time.md", "a heartbeat sets a node's time back only if its delay cannot explain the difference.")
	delayedOrder = except("delayedOrder",
		"delayed messages overtake each other",
		"applications/delayed.md", "Messages that have waited so can arrive in any order.")
	republished = except("republished",
		"what a shovel, a link, an adoption or the replay of a history publishes comes twice, unflagged, or out of order",
		"migrating/shovels.md", "After a crash, at most `src-prefetch-count` (1000) messages come twice.")
	suspectedBridge = except("suspectedBridge",
		"the messages of a shovel or link come up to longestHold late",
		"reference/rules/shovels.md", "It is then `terminated` for a minute, and four times as long after each further death.")
	reserveLetter = except("reserveLetter",
		"a quorum queue gets a dead letter twice after it has continued from a copy that was being synchronised",
		"design/mirroring.md", "In one case the target nacks such a repeat: it has continued from a copy whose synchronisation was "+
			"interrupted, and the letter has been consumed since.")
	rottenCopy = except("rottenCopy",
		"a node whose disk rots reports lost messages, which the clients must get all the same",
		"reference/rules/failures.md", "continues, whatever the policy says, and asks returning mirrors for what it lost.")
	delayedBacklog = except("delayedBacklog",
		"a queue that has continued without some messages delivers them after newer ones, with the redelivered flag",
		"design/recovery.md", "their old positions, ahead of newer messages, and have `redelivered`.")
	returnedTwice = except("returnedTwice",
		"a message that has come back from quarantine, with the header x-salvaged, is delivered or dead-lettered twice",
		"design/recovery.md", "Messages that the queue still holds are not in the set, but consumed ones may be, and come twice.")
	orphanedAck = except("orphanedAck",
		"a message comes again whose acknowledgement was not yet stable when its node ended or lost its majority",
		"design/mirroring.md", "So an acknowledged message is not delivered again as long as the node that acknowledged it lives.")
	unsoundDisk = except("unsoundDisk",
		"a held or settled message comes again after a disk has lost data",
		"design/recovery.md", "A disk or volume was lost, damaged, set back or mounted late.")
	forcedPromotion = except("forcedPromotion",
		"an acknowledged message comes again after an operator's promotion",
		"design/recovery.md", "An operator has promoted a stale copy.")
	lossOnDisk = except("lossOnDisk",
		"a queue goes on reporting a loss after a disk has lost data",
		"design/recovery.md", "A loss stays reported if a disk has lost data")
	streamEnd = except("streamEnd",
		"what a stream's copy brings back too late stays in quarantine, and is reported as in doubt",
		"design/recovery.md", "**The operator keeps** the sets of streams")
	keptCopyGone = except("keptCopyGone",
		"an undeleted queue lacks messages and reports that, after a disk was short or destroyed",
		"reference/rules/deleted.md", "A queue without any returns empty.")
	formerCopy = except("formerCopy",
		"a destroyed queue stays in the quarantine of a node that had no place in the queue when it was deleted",
		"reference/rules/deleted.md", "have their own copies.")
	unwritableDisk = except("unwritableDisk",
		"a node's start fails with EIO or ENOSPC",
		"known-limits.md", "A node does not start while its disk takes no write")
	nextSession = except("nextSession",
		"a message with QoS 2 reaches a device's next clean session, too",
		"reference/rules/protocols.md", "a session that has begun meanwhile may get it, too")
	lateRetained = except("lateRetained",
		"a retained message that was never acknowledged replaces a newer one",
		"reference/rules/protocols.md", "it is retained again, even in place of a newer one")
)

// strict names an exception that is not granted, to find the histories that need it.
var strict = os.Getenv("STRICT")

// allows says whether the exception applies, given that its case has come.
func (e *exception) allows(itsCase bool) bool { return itsCase && e.name != strict }

// grants is allows for a tolerance in time.
func (e *exception) grants(d time.Duration) time.Duration { return time.Duration(e.count(1)) * d }

// count is allows for a tolerance in numbers.
func (e *exception) count(n int) int {
	if !e.allows(true) {
		return 0
	}
	return n
}
