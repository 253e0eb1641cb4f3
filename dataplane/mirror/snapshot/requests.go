package snapshot

// This file has the requests of the backup tool and their answers. A backup surveys the copies of the queues and has them watched, marks
// where each ends, and reads the messages in blocks. A restore sends the blocks to each queue's master, step by step. A large block travels
// in several pieces.

// Address says which node a request of the backup tool is for, and to which backup or restore it belongs. Any node forwards a request to
// the addressed one.
type Address struct {
	Node    string `msgpack:"node"`
	Session uint64 `msgpack:"session"`
}

// Addressee is the name of the node that answers.
func (a Address) Addressee() string { return a.Node }

// MaxTargets is how many queues one request may name.
const MaxTargets = 256

// Target names a node's copy of a queue.
type Target struct {
	Queue uint64 `msgpack:"queue"`
	// JoinIndex distinguishes the copy from an earlier or later one on the same node.
	JoinIndex uint64 `msgpack:"join_index"`
	// From is the lowest position that the backup has not read yet.
	From uint64 `msgpack:"from"`
	// ForwardsMessages is set if the broker itself passes messages on from this queue to others, as dead letters, as delayed messages or
	// through a shovel.
	ForwardsMessages bool `msgpack:"moves"`
}

// SurveyRequest asks which messages the copies hold. With Watch, the copies keep the messages that are removed from then on, until the
// backup has read them.
type SurveyRequest struct {
	Address `msgpack:"address"`
	Targets []Target `msgpack:"targets"`
	Watch   bool     `msgpack:"watch"`
}

// MarkRequest asks for the present end positions of watched copies. Later messages do not belong to the backup.
type MarkRequest struct {
	Address `msgpack:"address"`
	Targets []Target `msgpack:"targets"`
}

// Mark answers a MarkRequest for one copy. Next is the position after its last message, and Fault is why it could not be marked.
type Mark struct {
	Queue uint64 `msgpack:"queue"`
	Next  uint64 `msgpack:"next"`
	Fault string `msgpack:"fault"`
	// Messages is how many messages the copy had then.
	Messages *uint64 `msgpack:"holds,omitempty"`
	// DeletedIdle qualifies a Fault: the copy was deleted, and no message had left it while it was watched.
	DeletedIdle bool `msgpack:"deleted_idle"`
}

// ReadRequest asks for the block that begins with the first of the positions, or with an Offset for a further piece of it.
type ReadRequest struct {
	Address   `msgpack:"address"`
	Target    Target `msgpack:"target"`
	Positions Set    `msgpack:"positions"`
	Offset    int    `msgpack:"offset"`
	// MaxBytes, unless it is 0, is how many bytes the connection to the tool can carry before the request times out.
	MaxBytes int `msgpack:"most,omitempty"`
}

// Piece returns the largest size of the data in the answer.
func (r *ReadRequest) Piece() int {
	if r.MaxBytes <= 0 {
		return PieceBytes
	}
	return min(r.MaxBytes, PieceBytes)
}

// ReadRequests are up to MaxTargets requests to one node. Their own addresses are empty.
type ReadRequests struct {
	Address `msgpack:"address"`
	Reads   []ReadRequest `msgpack:"reads"`
}

// Step is what a RestoreRequest asks of a queue's master. Each may be repeated.
type Step string

// The steps of a restore.
const (
	// StepStatus only reports the Progress.
	StepStatus Step = "look"
	// StepBegin begins the restore only if the queue is empty. StepAppend and StepReplace also begin it in a queue that has messages.
	StepBegin   Step = "begin"
	StepAppend  Step = "append"
	StepReplace Step = "replace"
	// StepWrite adds a block.
	StepWrite Step = "write"
	// StepSettle waits until all copies have the written messages on disk.
	StepSettle Step = "settle"
	// StepCount fills in Progress.Account.
	StepCount Step = "count"
	// StepRewind removes the restore's messages from the queue, and begins it anew.
	StepRewind Step = "rewind"
	// StepForward releases the dead letters that this restore holds back (see Hold), and those of every other restore that is not among
	// Unfinished.
	StepForward Step = "forward"
	// StepEnd does the same as StepCount, and then forgets the restore.
	StepEnd Step = "end"
)

// RestoreRequest is one step of the restore of one queue. Address.Session identifies the restore's run, and stays the same when the run is
// resumed.
type RestoreRequest struct {
	Address `msgpack:"address"`
	Step    Step   `msgpack:"step"`
	Queue   uint64 `msgpack:"queue"`
	Source  uint64 `msgpack:"source"` // the queue in the backup
	// With IfTurnUnchanged, StepAppend begins nothing if another restore has begun or ended in the queue since the tool's StepStatus. Turn
	// is the Progress.Turn of that answer, a counter of such events.
	IfTurnUnchanged bool   `msgpack:"alone"`
	Turn            uint64 `msgpack:"turn"`
	// With Hold, a step that begins the restore makes the queue hold back the dead letters of the restored messages until StepForward,
	// because their target queues may not be restored yet.
	Hold bool `msgpack:"hold"`
	// Unfinished are the runs of other restores that may still be resumed.
	Unfinished []uint64 `msgpack:"unfinished"`

	// The messages of a queue in a backup are numbered from 1. First is the number of the block's first one. After is the number that the
	// queue must have reached: the one before First, or less if damaged blocks are skipped.
	After       uint64        `msgpack:"after"`
	First       uint64        `msgpack:"first"`
	Positions   Set           `msgpack:"positions"`
	Redelivered Set           `msgpack:"redelivered"`
	Counts      RequeueCounts `msgpack:"counts"`         // how often each message was requeued
	RetryTimes  RetryTimes    `msgpack:"dues,omitempty"` // when each message's delayed retry is due
	// With NoEviction, the queue accepts no message that would make its length limit drop a message from another source.
	NoEviction bool `msgpack:"spare"`
	// With ExceedLimit, the queue keeps the messages although they exceed its limit.
	ExceedLimit bool `msgpack:"exempt,omitempty"`
	// With KeepExpiry, the queue's time to live does not apply to the messages.
	KeepExpiry bool `msgpack:"keep_expiry,omitempty"`
	// Data is the piece at Offset of a block of Size bytes.
	Data   []byte `msgpack:"data"`
	Offset int    `msgpack:"offset"`
	Size   int    `msgpack:"size"`
}

// Detach separates Data from the other fields, so that it can cross a connection beside them; see package admin.
func (r RestoreRequest) Detach() (rest any, data []byte) {
	data, r.Data = r.Data, nil
	return r, data
}

// Attach is the reverse of Detach.
func (r *RestoreRequest) Attach(data []byte) { r.Data = data }

// Progress is the state of the restore of one queue.
type Progress struct {
	Begun    bool   `msgpack:"begun"`
	Number   uint64 `msgpack:"number"`   // number of the last message that the queue has stored
	Messages int    `msgpack:"messages"` // how many messages the queue holds
	// Waiting says why the queue takes nothing at present.
	Waiting string        `msgpack:"waiting"`
	Account RestoreCounts `msgpack:"account"`
	// Bytes is the size of the bodies that the queue holds. Turn changes whenever a restore begins or ends at this master. Both are answers
	// to StepStatus.
	Bytes int64  `msgpack:"bytes"`
	Turn  uint64 `msgpack:"turn"`
	// Others is how many of the Messages are not of this restore, and Next the position that the next message gets.
	// They are answers to StepStatus, as is Account.
	Others uint64 `msgpack:"others"`
	Next   uint64 `msgpack:"next"`
	// Newest answers StepCount with the position of the restore's newest message in the queue, or 0.
	Newest uint64 `msgpack:"newest"`
}

// WaitingForSync is the Progress.Waiting of a queue that has too few synchronised copies to confirm a publish.
const WaitingForSync = "too few of its copies are in sync; start the nodes that have them"

// RestoreCounts is what has become of the messages that a restore has given a queue.
type RestoreCounts struct {
	Held     uint64 `msgpack:"held"`
	Consumed uint64 `msgpack:"consumed"`
	// Dropped counts the messages that have expired, exceeded a limit, or were delayed and have become due.
	Dropped uint64 `msgpack:"dropped"`
	// PassedOn, Unrouted and Waiting are parts of Dropped: dead letters that have reached a queue, that have reached none, and that are
	// still here.
	PassedOn uint64 `msgpack:"passed_on"`
	Unrouted uint64 `msgpack:"unrouted"`
	Waiting  uint64 `msgpack:"waiting"`
	// Purged counts purged messages. Like messages that a crash has lost, they count as unaccounted for.
	Purged uint64 `msgpack:"purged"`
	// Delivering is set if consumers hold unacknowledged messages of the queue.
	Delivering bool `msgpack:"delivering"`
	// Holding is set while the dead letters wait for StepForward.
	Holding bool `msgpack:"holding"`
}

// Total is how many messages are accounted for.
func (a RestoreCounts) Total() uint64 { return a.Held + a.Consumed + a.Dropped }

// WaitingForRoom is the Progress.Waiting of a queue that takes nothing because of RestoreRequest.NoEviction.
const WaitingForRoom = "it is full, and the rest of the backup would push other messages out; raise its length limit"
