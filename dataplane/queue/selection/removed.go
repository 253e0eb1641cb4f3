package selection

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file has the requests and the answers that concern removed messages (docs/design/removed-messages.md).

// Removals selects removed messages by the cause and the time of their removal. Both ends of the time are included.
type Removals struct {
	Causes backingqueue.Causes `msgpack:"causes"`
	Since  Moment              `msgpack:"since"` // zero: as far back as messages are kept
	Until  Moment              `msgpack:"until"` // zero: the beginning of the search
}

// ParseCauses reads the names of causes. Each text may hold several, separated by commas.
func ParseCauses(texts ...string) (set backingqueue.Causes, _ error) {
	for name := range strings.SplitSeq(strings.Join(texts, ","), ",") {
		cause, known := backingqueue.ParseCause(strings.ReplaceAll(name, "-", "_"))
		switch {
		case known:
			set |= backingqueue.CausesOf(cause)
		case name == "any":
			set = backingqueue.AnyCause
		default:
			return 0, fmt.Errorf("it takes purged, deleted, expired, maxlen, rejected, delivery_limit, acknowledged or any, not %.80q",
				name)
		}
	}
	return set, nil
}

// RemovedCursor is the state of a search through removed messages between two steps. It is zero in the first step. The search goes through
// the queues by ascending ID, in batches, and through each queue by epoch and position.
type RemovedCursor struct {
	// Began is the cluster's time at the first step. Later removals are left out.
	Began clock.Even `msgpack:"t,omitempty"`
	// Total is an estimate of how many messages the search examines.
	Total int `msgpack:"n,omitempty"`
	// Silent lists the nodes that have failed to answer. The later steps do not ask them.
	Silent []string `msgpack:"x,omitempty"`
	// After is the last message that the search has passed. Its Queue is the plain ID.
	After ID `msgpack:"a,omitempty"`
	// PageSize is how many messages the next step lists.
	PageSize int `msgpack:"p,omitempty"`
	// BatchAfter is the ID behind which the present batch begins. Batch is nil until a step has asked the nodes for its queues.
	BatchAfter uint64      `msgpack:"f,omitempty"`
	Batch      *QueueBatch `msgpack:"b,omitempty"`
}

// QueueBatch lists some of the queues that a search covers. If more follow, Last is the highest ID that the batch could have had.
type QueueBatch struct {
	Queues []BatchQueue `msgpack:"q"`
	Last   uint64       `msgpack:"l"`
}

// BatchQueue is a queue of a QueueBatch, which may have been deleted. MayHave says that a node may have removed messages of it.
type BatchQueue struct {
	ID      uint64 `msgpack:"q"`
	Name    string `msgpack:"n"`
	MayHave bool   `msgpack:"m"`
}

// longestToken bounds the text that ParseToken decodes.
const longestToken = 16 << 10

// Token returns the cursor as a text for clients of the HTTP API. A client can forge it, so it lacks the Batch, which decides what the
// search may read.
func (c RemovedCursor) Token() string {
	c.Batch = nil
	b, _ := msgpack.Marshal(&c) // numbers and strings can always be encoded
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseToken reads what Token has written.
func ParseToken(text string) (RemovedCursor, error) {
	var c struct {
		Began      clock.Even `msgpack:"t"`
		Silent     []string   `msgpack:"x"`
		After      ID         `msgpack:"a"`
		BatchAfter uint64     `msgpack:"f"`
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(text) > longestToken || msgpack.Unmarshal(b, &c) != nil || c.Began <= 0 {
		return RemovedCursor{}, errors.New("it must be the value from the previous response")
	}
	return RemovedCursor{Began: c.Began, Silent: c.Silent, After: c.After, BatchAfter: c.BatchAfter}, nil
}

// RemovedProgress is the part of a step's result that only a search through removed messages has.
type RemovedProgress struct {
	// Queue is the queue of the step's hits.
	Queue   BatchQueue    `msgpack:"q"`
	Next    RemovedCursor `msgpack:"n"`
	Caveats Caveats       `msgpack:"c"`
}

// StopBehind makes the next step continue behind one of this step's hits.
func (p *RemovedProgress) StopBehind(hit *Hit) { p.Next.After = ID{p.Queue.ID, hit.Epoch, hit.Seq} }

// Unknown is a period for which a search cannot say which messages a queue has removed.
type Unknown struct {
	// Queue is one of the queues that it concerns, and OtherQueues the number of the others. The period then spans those of all.
	Queue       string `msgpack:"queue" json:"queue"`
	OtherQueues int    `msgpack:"other_queues" json:"other_queues,omitempty"`
	// From is 0 if the period begins as far back as messages are kept, and Until is 0 if it reaches the present.
	From   clock.Real `msgpack:"from" json:"from,omitempty"`
	Until  clock.Real `msgpack:"until" json:"until,omitempty"`
	Reason string     `msgpack:"reason" json:"reason"`
}

func (u *Unknown) include(more Unknown) {
	u.OtherQueues += more.OtherQueues
	if more.Queue != u.Queue {
		u.OtherQueues++
	}
	u.From = min(u.From, more.From)
	if u.Until != 0 && (more.Until == 0 || more.Until > u.Until) {
		u.Until = more.Until
	}
}

// mostUnknown bounds Caveats.Unknown. The last entry takes in all further ones.
const mostUnknown = 30

// Caveats says what the result of a search through removed messages may lack.
type Caveats struct {
	Unknown []Unknown `msgpack:"unknown" json:"unknown,omitempty"`
	// Unreadable counts the messages that are damaged on all nodes that answer.
	Unreadable int `msgpack:"unreadable" json:"unreadable,omitempty"`
	// Notes are sentences about what a search is not meant to find, such as acknowledged messages that no policy keeps.
	Notes []string `msgpack:"notes" json:"notes,omitempty"`
}

// IsComplete reports whether the search has seen all removals that it was asked for.
func (c *Caveats) IsComplete() bool { return len(c.Unknown) == 0 && c.Unreadable == 0 }

// AddUnknown adds a period. Different queues share an entry if their reasons are the same.
func (c *Caveats) AddUnknown(u Unknown) {
	i := slices.IndexFunc(c.Unknown, func(e Unknown) bool { return e == u || e.Reason == u.Reason && e.Queue != u.Queue })
	switch {
	case i >= 0:
		c.Unknown[i].include(u)
	case len(c.Unknown) < mostUnknown:
		c.Unknown = append(c.Unknown, u)
	default:
		c.Unknown[mostUnknown-1].include(u)
		c.Unknown[mostUnknown-1].Reason = "there are further reasons; search a single queue or a shorter time"
	}
}

// AddNote adds a note, unless it is known.
func (c *Caveats) AddNote(text string) {
	if !slices.Contains(c.Notes, text) {
		c.Notes = append(c.Notes, text)
	}
}

// Merge adds the caveats of one step of a search.
func (c *Caveats) Merge(step *Caveats) {
	c.Unreadable += step.Unreadable
	for _, u := range step.Unknown {
		c.AddUnknown(u)
	}
	for _, text := range step.Notes {
		c.AddNote(text)
	}
}

// Forget is an operator's request to erase the messages that the queues of a name have removed.
type Forget struct {
	VHost string `msgpack:"vhost"`
	Queue string `msgpack:"queue"`
	// Implied says that the request completes a purge for good. It then spares the earlier queues of the name, and is no error while the
	// cluster keeps nothing.
	Implied bool `msgpack:"implied,omitempty"`
	// Login is the user who runs the tool, as the tool itself reports it.
	Login string `msgpack:"login"`
}

// Forgotten answers a Forget. The Absent nodes erase their messages when they return.
type Forgotten struct {
	Absent []string `msgpack:"absent" json:"absent_nodes"`
}

// Kept says what the nodes keep of a purge or a deletion of messages that has just ended.
type Kept struct {
	// Since is the time of the removal, or 0 if nothing is kept.
	Since clock.Real `msgpack:"since"`
	// Partly is set if no node has the disk space for all of the messages.
	Partly bool `msgpack:"partly"`
	// AtMost is an upper bound of the kept messages, or 0 if it is unknown.
	AtMost int `msgpack:"at_most"`
	// MissingOn names the absent nodes that have messages which the queue lacked, and which the purge has removed too.
	MissingOn string `msgpack:"missing_on"`
}
