package snapshot

// Address says which node a request is for, and for which backup or restore. Any node passes a request on to that one.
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
	// JoinIndex tells the copy from an earlier or later one on the same node.
	JoinIndex uint64 `msgpack:"join_index"`
	// From is the lowest position that the backup has not read yet.
	From uint64 `msgpack:"from"`
	// Moves: the broker passes messages on from this queue to others.
	Moves bool `msgpack:"moves"`
}

// SurveyRequest asks what copies hold. With Watch, they keep what is removed from then on.
type SurveyRequest struct {
	Address `msgpack:"address"`
	Targets []Target `msgpack:"targets"`
	Watch   bool     `msgpack:"watch"`
}

// MarkRequest asks where watched copies end now.
type MarkRequest struct {
	Address `msgpack:"address"`
	Targets []Target `msgpack:"targets"`
}

// Mark is where a copy ended.
type Mark struct {
	Queue uint64 `msgpack:"queue"`
	Next  uint64 `msgpack:"next"`
	Fault string `msgpack:"fault"`
	// Holds is how many messages the copy had then.
	Holds *uint64 `msgpack:"holds,omitempty"`
	// DeletedIdle goes with a Fault: the copy was deleted, and no message had left it while it was watched.
	DeletedIdle bool `msgpack:"deleted_idle"`
}

// ReadRequest asks for the block that begins with the first of the positions, or with an Offset for a further piece of it.
type ReadRequest struct {
	Address   `msgpack:"address"`
	Target    Target `msgpack:"target"`
	Positions Set    `msgpack:"positions"`
	Offset    int    `msgpack:"offset"`
	// Most, unless 0, is how many bytes the tool's line carries in time.
	Most int `msgpack:"most,omitempty"`
}

// Piece is the size of the largest answer.
func (r *ReadRequest) Piece() int {
	if r.Most <= 0 {
		return PieceBytes
	}
	return min(r.Most, PieceBytes)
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
	// StepLook changes nothing.
	StepLook Step = "look"
	// StepBegin begins the restore if the queue is empty; StepAppend and StepReplace also if it is not.
	StepBegin   Step = "begin"
	StepAppend  Step = "append"
	StepReplace Step = "replace"
	// StepWrite adds a block.
	StepWrite Step = "write"
	// StepSettle waits until all copies have on disk what was written.
	StepSettle Step = "settle"
	// StepCount fills in Progress.Account.
	StepCount Step = "count"
	// StepRewind removes the restore's messages from the queue, and begins it anew.
	StepRewind Step = "rewind"
	// StepForward ends the Hold of this restore, and of every other that is not among Unfinished.
	StepForward Step = "forward"
	// StepEnd is StepCount, and then forgets the restore.
	StepEnd Step = "end"
)

// RestoreRequest is one step of the restore of one queue. The session is the restore's run, which is the same when it is resumed.
type RestoreRequest struct {
	Address `msgpack:"address"`
	Step    Step   `msgpack:"step"`
	Queue   uint64 `msgpack:"queue"`
	Source  uint64 `msgpack:"source"` // the queue in the backup
	// With Alone, StepAppend begins nothing if the queue's Progress.Turn is no longer Turn.
	Alone bool   `msgpack:"alone"`
	Turn  uint64 `msgpack:"turn"`
	// With Hold, a step that begins the restore has the queue keep the dead letters of its messages.
	Hold bool `msgpack:"hold"`
	// Unfinished are the runs of other restores that may go on.
	Unfinished []uint64 `msgpack:"unfinished"`

	// The messages of a queue in a backup are numbered from 1. First is the number of the block's first one. After is the number that the
	// queue must have reached: the one before First, or less if damaged blocks are skipped.
	After       uint64 `msgpack:"after"`
	First       uint64 `msgpack:"first"`
	Positions   Set    `msgpack:"positions"`
	Redelivered Set    `msgpack:"redelivered"`
	Counts      Counts `msgpack:"counts"`
	Dues        Dues   `msgpack:"dues,omitempty"`
	// With Spare, the queue takes no message that would push one of another source over its limit.
	Spare bool `msgpack:"spare"`
	// With Exempt, the queue keeps the messages although they exceed its limit.
	Exempt bool `msgpack:"exempt,omitempty"`
	// With KeepExpiry, the queue's time to live does not apply to the messages.
	KeepExpiry bool `msgpack:"keep_expiry,omitempty"`
	// Data is the piece at Offset of a block of Size bytes.
	Data   []byte `msgpack:"data"`
	Offset int    `msgpack:"offset"`
	Size   int    `msgpack:"size"`
}

// Detach and Attach let Data cross a connection beside the other fields; see package admin.
func (r RestoreRequest) Detach() (rest any, data []byte) {
	data, r.Data = r.Data, nil
	return r, data
}

// Attach is the reverse of Detach.
func (r *RestoreRequest) Attach(data []byte) { r.Data = data }

// Progress is how the restore of a queue stands.
type Progress struct {
	Begun    bool   `msgpack:"begun"`
	Number   uint64 `msgpack:"number"`   // of the last message that the queue has taken
	Messages int    `msgpack:"messages"` // that the queue holds
	// Waiting says why the queue takes nothing at present.
	Waiting string  `msgpack:"waiting"`
	Account Account `msgpack:"account"`
	// Bytes, of the bodies that the queue holds, and Turn are answers to StepLook. Turn changes whenever a restore
	// begins or ends at this master.
	Bytes int64  `msgpack:"bytes"`
	Turn  uint64 `msgpack:"turn"`
	// Others is how many of the Messages are not of this restore, and Next the position that the next message gets.
	// They are answers to StepLook, as is Account.
	Others uint64 `msgpack:"others"`
	Next   uint64 `msgpack:"next"`
	// Newest answers StepCount with the position of the restore's newest message in the queue, or 0.
	Newest uint64 `msgpack:"newest"`
}

// WaitingForSync is the Waiting of a queue that confirms no publish either.
const WaitingForSync = "too few of its copies are in sync; start the nodes that have them"

// Account is what has become of the messages that a restore has given a queue.
type Account struct {
	Held     uint64 `msgpack:"held"`
	Consumed uint64 `msgpack:"consumed"`
	// Dropped have expired, exceeded a limit, or fallen due.
	Dropped uint64 `msgpack:"dropped"`
	// Of the Dropped, the dead letters of PassedOn have reached a queue, those of Unrouted none, and Waiting are still here.
	PassedOn uint64 `msgpack:"passed_on"`
	Unrouted uint64 `msgpack:"unrouted"`
	Waiting  uint64 `msgpack:"waiting"`
	// Purged are not accounted for, like those that a crash has lost.
	Purged uint64 `msgpack:"purged"`
	// Delivering: consumers have messages of the queue that they have not acknowledged.
	Delivering bool `msgpack:"delivering"`
	// Holding: the dead letters wait for StepForward.
	Holding bool `msgpack:"holding"`
}

// Total is how many messages are accounted for.
func (a Account) Total() uint64 { return a.Held + a.Consumed + a.Dropped }

// WaitingForRoom is the Progress.Waiting of a queue that takes nothing because of RestoreRequest.Spare.
const WaitingForRoom = "it is full, and the rest of the backup would push other messages out; raise its length limit"
