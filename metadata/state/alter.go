package state

import (
	"bytes"
	"slices"
)

// This file lets an operator change the arguments, durability or type of an existing queue without deleting its messages. AMQP refuses a
// declaration that differs from the queue's, so clients that still declare the queue in the old way would fail after the change. The queue
// therefore keeps its former declarations, and accepts those too.

// numAlterQueue is the number of the command; see command.go.
const numAlterQueue = 254

// MaxFormerDeclarations is the number of former declarations that a queue keeps at most. A client may still declare an altered queue in any of those
// ways.
const MaxFormerDeclarations = 4

// StreamStaysStream is the refusal to change a queue's type to or from a stream.
const StreamStaysStream = "no queue can become a stream or stop being one; move the messages to a new queue with 'warren messages move'"

// Declaration is the part of a queue's declaration that AlterQueue can change. The queue's type is among the arguments.
type Declaration struct {
	Durable         bool       `msgpack:"d"`
	Arguments       []byte     `msgpack:"g"`
	EquivalenceArgs []Argument `msgpack:"c"` // the arguments by which a second declaration is compared
}

// Equal reports whether two declarations are the same, including the arguments that a second declaration is not compared by.
func (d Declaration) Equal(other Declaration) bool {
	return d.Durable == other.Durable && bytes.Equal(d.Arguments, other.Arguments)
}

// Declaration returns the queue's present declaration.
func (q *Queue) Declaration() Declaration {
	return Declaration{q.Durable, q.Arguments, q.EquivalenceArgs}
}

// WithDeclaration returns the record that the queue would have with another declaration, for a comparison with a client's declaration.
func (q *Queue) WithDeclaration(d Declaration) *Queue {
	other := *q
	other.Durable, other.Arguments, other.EquivalenceArgs, other.FormerDeclarations = d.Durable, d.Arguments, d.EquivalenceArgs, nil
	other.Type = declaredType(d.EquivalenceArgs)
	return &other
}

// AlterQueue (FeatureRelease8) replaces a queue's declaration and its list of former declarations. The copies keep their messages.
//
// The command is refused with CodeInUse if the queue or its policies have changed since the proposer checked the change, with
// CodeQueueDown if the queue has no master, and with CodeInvalid if the change is not possible.
type AlterQueue struct {
	Queue              uint64        `msgpack:"q"`
	Vhost              string        `msgpack:"v"`
	Name               string        `msgpack:"n"`
	To                 Declaration   `msgpack:"t"`
	FormerDeclarations []Declaration `msgpack:"f"`
	// SeenAltered and SeenPolicies are Queue.Altered and Vhost.PolicyVersion as the proposer has checked the change.
	SeenAltered  uint64 `msgpack:"sa"`
	SeenPolicies uint64 `msgpack:"sp"`

	// Match is filled in by Preparation.Complete. Other policies may apply to another type of queue.
	Match Match `msgpack:"m"`
}

func (*AlterQueue) number() uint16 { return numAlterQueue }

func (s *State) alterQueue(index uint64, c *AlterQueue) Result {
	q, refusal := s.PreviewAlter(c)
	if refusal != nil {
		return Result{Queue: c.Queue, Err: refusal}
	}
	was, _ := s.QueueByID(c.Queue)
	q.Altered = index
	if q.Type != was.Type { // a change of policies that was matched against the old type must be matched again
		v, _ := s.Vhost(q.Vhost)
		s.objectCreated(index, v)
	}
	if q.Durable != was.Durable {
		// A new view version makes the mirrors wait for this record, since a mirror takes no frame of a view before it has that view (R5 in
		// design/gm.md). So the master's first persistent message reaches only copies that have become durable.
		q.ViewVersion = index
	}
	s.publish(index, q)
	return Result{Queue: q.ID}
}

// PreviewAlter returns the record that a queue would get from a command, or the command's refusal. It changes nothing.
func (s *State) PreviewAlter(c *AlterQueue) (*Queue, *Error) {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return nil, r.Err
	}
	if q.Altered != c.SeenAltered || s.policyVersion(q.Vhost) != c.SeenPolicies {
		return nil, groupRefusal(q, CodeInUse, "the queue or a policy has changed meanwhile; try again").Err
	}
	q.FormerDeclarations = c.FormerDeclarations[:min(len(c.FormerDeclarations), MaxFormerDeclarations)]
	if c.To.Equal(q.Declaration()) { // only the former declarations end, which needs no master
		return q, nil
	}
	if q.Status != QueueRunning || len(q.LastSynchronised) > 0 { // LastSynchronised stays set until a recovered queue's master acts
		return nil, queueDown(q).Err
	}
	if obstacle := s.obstacleToAltering(q, c.To); obstacle != "" {
		return nil, groupRefusal(q, CodeInvalid, "%s", obstacle).Err
	}
	q.Durable, q.Arguments, q.EquivalenceArgs = c.To.Durable, c.To.Arguments, c.To.EquivalenceArgs
	if t := q.DeclaredType(); t != q.Type {
		q.changeType(t)
	}
	q.setMatch(c.Match)
	q.setEffective(s.effectiveOrNone(q.Vhost, q.match(), q.setMatch))
	s.assign(q)
	q.admitVoters()
	return q, nil
}

// obstacleToAltering says why a running queue cannot get a declaration, or returns the empty string.
func (s *State) obstacleToAltering(q *Queue, to Declaration) string {
	newType := declaredType(to.EquivalenceArgs)
	switch changesType := newType != q.Type; {
	case q.Exclusive:
		return "it is exclusive, and ends with its connection; change its client's declaration"
	case changesType && (newType == Stream || q.Type == Stream):
		return StreamStaysStream
	case q.Durable && !to.Durable:
		return "a durable queue cannot become transient"
	case s.Seal().IsSet():
		return "the cluster is sealed for a switch of sites; alter the queue afterwards"
	case len(q.Reserve) > 0 || (changesType && !q.HasMinCopies()):
		return "too few of its copies are synchronised to confirm messages; bring the missing nodes back first"
	case changesType && len(q.Holders()) > 0:
		return "a copy may hold confirmed messages that the queue lacks; wait until that copy is synchronised"
	}
	return ""
}

// changeType turns a classic queue into a quorum queue, or the reverse. A quorum queue keeps all members that the classic queue had. It
// begins with one voter, so that admitVoters counts only as many as leave the synchronised copies a majority.
func (q *Queue) changeType(t QueueType) {
	q.Type, q.GroupSize, q.Voters = t, 0, 0
	if t.ByMajority() {
		q.GroupSize, q.Voters, q.PendingAutoSyncMirrors = max(declaredSize(q.EquivalenceArgs), q.permanentMemberCount()), 1, 0
	}
}

// restoreFormer gives a restored queue the former declarations that it had in the backup.
func (s *State) restoreFormer(index uint64, q *Queue, former []Declaration) {
	if len(former) > 0 && s.keepsFormerDeclarations() {
		q.FormerDeclarations, q.Altered = slices.Clone(former[:min(len(former), MaxFormerDeclarations)]), index
	}
}
