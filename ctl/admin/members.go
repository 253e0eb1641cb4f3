package admin

// Requests about the members of quorum queues and streams. A request about one queue fails with CodeNotFound if the queue does not exist,
// and with CodeQueueType if it has another type than the request names.
const (
	// MemberStatus lists the members of a queue, by name.
	MemberStatus List[MemberRequest, MemberState] = "member_status"
	// AddMember gives a node a copy, and returns before that is synchronised. Error: CodeRefused with the reason.
	AddMember Action[MemberRequest] = "add_member"
	// DeleteMember takes a node's copy away, after moving the leader if it is there. Errors: CodeRefused with the reason,
	// CodeUnsafe.
	DeleteMember Action[MemberRequest] = "delete_member"
	// Grow adds a member on a node to quorum queues. Errors: CodeValidation for a pattern, CodeNotFound for the node.
	Grow List[GrowRequest, ResizeResult] = "grow"
	// Shrink deletes the members that quorum queues have on a node. Error: CodeNotFound.
	Shrink List[Removal, ResizeResult] = "shrink"
	// QuorumCritical lists the queues that would be without a majority if this node stopped.
	QuorumCritical Query[None, CriticalReport] = "quorum_critical"
)

// CodeQueueType means that the queue is not of the type that the request is for. The error's Text is the queue's type.
const CodeQueueType Code = "queue_type"

// MemberRequest names a queue that must be of a type, and a node if the request needs one.
type MemberRequest struct {
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
	Type  string `msgpack:"type"`
	Node  string `msgpack:"node"`
	Force bool   `msgpack:"force"` // for DeleteMember: delete even if that is unsafe
}

// MemberState is one member in the terms of RabbitMQ's quorum_status. The indexes count the operations of the leader's present term.
type MemberState struct {
	Node string `msgpack:"node"`
	// Role is leader, follower, or noproc for a member that is not in the ring.
	Role string `msgpack:"role"`
	// Membership is voter for a synchronised member, promotable for one that catches up, and empty for one that is away.
	Membership string `msgpack:"membership"`
	Answered   bool   `msgpack:"answered"`
	Received   uint64 `msgpack:"received"`
	Persisted  uint64 `msgpack:"persisted"`
	Committed  uint64 `msgpack:"committed"` // persisted by all members that answered
	Term       uint64 `msgpack:"term"`

	Stream *StreamCopy `msgpack:"stream,omitempty"` // only for a stream's member that answered
}

// StreamCopy has the offsets of a copy's first message, its last one, and the last one that consumers may see; -1 if there is none.
type StreamCopy struct {
	First   int64 `msgpack:"first"`
	Last    int64 `msgpack:"last"`
	Safe    int64 `msgpack:"safe"`
	Files   int   `msgpack:"files"`
	Readers int   `msgpack:"readers"`
}

// Field is a named value.
type Field struct {
	Name  string
	Value any
}

// Fields are the columns of quorum_status with their values.
func (m MemberState) Fields() []Field {
	known := func(v any) any {
		if !m.Answered {
			return ""
		}
		return v
	}
	return []Field{
		{Name: "Node Name", Value: m.Node}, {Name: "Raft State", Value: m.Role}, {Name: "Membership", Value: m.Membership},
		{Name: "Last Log Index", Value: known(m.Received)}, {Name: "Last Written", Value: known(m.Persisted)},
		{Name: "Last Applied", Value: known(m.Received)}, {Name: "Commit Index", Value: known(m.Committed)},
		{Name: "Snapshot Index", Value: known("undefined")}, {Name: "Term", Value: known(m.Term)}, {Name: "Machine Version", Value: known("undefined")},
	}
}

// StreamFields are the columns of stream_status with their values.
func (m MemberState) StreamFields() []Field {
	fields := []Field{{"role", "replica"}, {"node", m.Node}}
	if m.Role == "leader" {
		fields[0].Value = "writer"
	}
	values := []any{"undefined", "undefined", "undefined", "undefined", "undefined", "undefined"}
	if s := m.Stream; s != nil {
		values = []any{m.Term, s.Last, s.Safe, s.First, s.Readers, s.Files}
	}
	for i, name := range []string{"epoch", "offset", "committed_offset", "first_offset", "readers", "segments"} {
		fields = append(fields, Field{name, values[i]})
	}
	return fields
}

// GrowRequest selects the queues that get a member on Node, by regular expressions. With Even, only queues with an even number of members are
// selected.
type GrowRequest struct {
	Node         string `msgpack:"node"`
	VHostPattern string `msgpack:"vhost_pattern"`
	QueuePattern string `msgpack:"queue_pattern"`
	Even         bool   `msgpack:"even"`
}

// ResizeResult is the result of Grow or Shrink for one queue. Size is its number of members now, and Error says why nothing changed, if so.
type ResizeResult struct {
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
	Size  int    `msgpack:"size"`
	Error string `msgpack:"error"`
}

// CheckMembership checks the membership (voter status) that an operator asks for a new member. It returns what is wrong with it, or "". In
// Warren, every new member votes as soon as it is synchronised.
func CheckMembership(membership string) string {
	switch membership {
	case "", "promotable", "voter":
		return ""
	case "non_voter":
		return "every member votes once it is synchronised; leave the membership out"
	}
	return "voter status '" + membership + "' is not recognised."
}
