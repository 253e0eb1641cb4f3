package selection

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Search is an operator's request to list or count the selected messages of a queue.
type Search struct {
	VHost    string      `msgpack:"vhost"`
	Queue    string      `msgpack:"queue"`
	Select   Selection   `msgpack:"select"`
	Detail   Detail      `msgpack:"detail"`   // how much to return about each message
	By       []Facet     `msgpack:"by"`       // the properties by which counts are grouped
	Truncate int         `msgpack:"truncate"` // the most bytes to return of each body
	Horizon  SearchBound `msgpack:"horizon"`  // excludes newer messages; as the previous step has returned it
	// Removed, if it is set, selects removed messages instead, and From takes the place of Horizon. An empty Queue then stands for all
	// queues of the virtual host.
	Removed *Removals     `msgpack:"removed,omitempty"`
	From    RemovedCursor `msgpack:"from,omitempty"`
}

// TaskRequest is an operator's request to move the selected messages of a queue, or to delete them if Destination is nil.
type TaskRequest struct {
	VHost       string       `msgpack:"vhost"`
	Queue       string       `msgpack:"queue"`
	Select      Selection    `msgpack:"select"`
	Destination *Destination `msgpack:"way"`
	Rate        int          `msgpack:"rate"` // messages a second; 0: no limit
	DryRun      bool         `msgpack:"dry_run"`
	// AllowOverflow lets a move push messages out of its target.
	AllowOverflow bool `msgpack:"allow_overflow,omitempty"`
	// DeclareTarget has the node declare Destination.To with as many copies as Queue, if it is missing. Only the tools may ask for that.
	DeclareTarget bool `msgpack:"declare_target,omitempty"`
	// Login is the user who runs the tool, as the tool itself reports it.
	Login string `msgpack:"login"`
	// ForGood has a deletion end with forgetting all messages that the queue has removed.
	ForGood bool `msgpack:"for_good,omitempty"`
	// Removed, if it is set, asks for a replay of removed messages, into Destination.To or else into Queue. Again includes the messages
	// that were replayed before.
	Removed *Removals `msgpack:"removed,omitempty"`
	Again   bool      `msgpack:"again,omitempty"`
}

// The states of a Task.
const (
	Running   = "running"
	Finished  = "finished"
	Cancelled = "cancelled"
	Aborted   = "aborted"
)

// Task is the progress of a TaskRequest. Each selected message counts as one of Done, Skipped, Failed and Uncertain.
type Task struct {
	ID     string `msgpack:"id" json:"id"`
	Node   string `msgpack:"node" json:"node"`
	VHost  string `msgpack:"vhost" json:"vhost"`
	Queue  string `msgpack:"queue" json:"queue"`
	Verb   string `msgpack:"verb" json:"verb"` // move, delete or replay
	To     string `msgpack:"to" json:"to,omitempty"`
	DryRun bool   `msgpack:"dry_run" json:"dry_run"`
	By     string `msgpack:"by" json:"by"`
	Began  int64  `msgpack:"began" json:"began"` // Unix milliseconds
	State  string `msgpack:"state" json:"state"`
	// Note says what a running task waits for, or why it was aborted.
	Note string `msgpack:"note" json:"note,omitempty"`

	// Examined is how many messages were examined, of the Total that the queue had at the beginning.
	Examined int `msgpack:"examined" json:"examined"`
	Total    int `msgpack:"total" json:"total"`

	Done      int     `msgpack:"done" json:"done"`
	Skipped   int     `msgpack:"skipped" json:"skipped"`     // somebody else holds them, or has removed them
	Failed    int     `msgpack:"failed" json:"failed"`       // they could not move, and have stayed
	Uncertain int     `msgpack:"uncertain" json:"uncertain"` // their answers were lost with a master
	Causes    []Cause `msgpack:"causes" json:"causes"`
	// OverflowRefused is set if some messages have failed that TaskRequest.AllowOverflow would have moved.
	OverflowRefused bool `msgpack:"spared,omitempty" json:"needs_allow_overflow,omitempty"`
	// MoreAsText counts the unselected messages that would match with Selection.Decoded.
	MoreAsText int `msgpack:"more_as_text,omitempty" json:"more_as_text,omitempty"`
	// Caveats says which removed messages a replay may have missed.
	Caveats Caveats `msgpack:"caveats,omitempty" json:"caveats,omitzero"`
}

// MarshalJSON implements json.Marshaler. The causes are always a list, though an empty one arrives from another node as nil.
func (t Task) MarshalJSON() ([]byte, error) {
	type plain Task
	if t.Causes == nil {
		t.Causes = []Cause{}
	}
	return json.Marshal(plain(t))
}

// Cause says why some messages are not among Task.Done.
type Cause struct {
	Text     string `msgpack:"text" json:"text"`
	Messages int    `msgpack:"messages" json:"messages"`
}

// These are the texts of the causes for which the command or the console has advice.
const (
	HeldByConsumer = "held by a consumer"
	ReplayedBefore = "replayed before"
)

const mostCauses = 20

// AddCause counts messages under a cause. Beyond mostCauses, they are counted as "other causes".
func (t *Task) AddCause(messages int, text string) {
	const others = "other causes"
	switch i := slices.IndexFunc(t.Causes, func(c Cause) bool { return c.Text == text }); {
	case i >= 0:
		t.Causes[i].Messages += messages
	case len(t.Causes) < mostCauses || text == others:
		t.Causes = append(t.Causes, Cause{text, messages})
	default:
		t.AddCause(messages, others)
	}
}

// Summary says what became of the messages: "3 moved, 0 skipped, 1 failed".
func (t *Task) Summary() string {
	done := strings.TrimSuffix(t.Verb, "e") + "ed"
	if t.DryRun {
		return fmt.Sprintf("%d would be %s, %d would be skipped, %d would fail", t.Done, done, t.Skipped, t.Failed)
	}
	text := fmt.Sprintf("%d %s, %d skipped, %d failed", t.Done, done, t.Skipped, t.Failed)
	if t.Uncertain > 0 {
		text += fmt.Sprintf(", %d uncertain", t.Uncertain)
	}
	return text
}

// Batch asks a queue's master to move or delete messages. It may be repeated, also at another master. Seqs holds the messages' positions,
// and Epochs the epoch in which each position was assigned, so that another message at the same position is not taken for the selected one.
type Batch struct {
	Queue  uint64     `msgpack:"q"`
	Epochs VarintList `msgpack:"e"`
	Seqs   VarintList `msgpack:"s"`

	Destination *Destination `msgpack:"w"`
	Targets     VarintList   `msgpack:"t"` // the target queue of each message
	TrimXDeath  bool         `msgpack:"d"` // see Destination.Rewrite
	NoEviction  bool         `msgpack:"p"` // full targets refuse the messages instead of dropping others
	IsRetry     bool         `msgpack:"a"` // an earlier attempt has had no answer
}

// Outcome is what became of a message of a Batch.
type Outcome uint8

// These are the outcomes. With any but Removed, the message is still in its queue, or somebody else has removed it.
const (
	Removed    Outcome = iota + 1
	WasGone            // it was no longer in the queue
	WasHeld            // a consumer holds it
	WasLeaving         // it is on the way to another queue already
	Malformed          // it could not be rewritten for its destination
	Refused            // with this and the following outcomes, the target has not confirmed the message
	TargetDeleted
	Unanswered // the target may have it, too
)

// BatchResult answers a Batch with the outcomes of its first messages. If RetryReason is not empty, it says why nothing was done.
type BatchResult struct {
	Outcomes    []Outcome `msgpack:"f"`
	RetryReason string    `msgpack:"l"`
}
