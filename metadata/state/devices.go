package state

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"warren/metadata/policy"
)

// MQTT keeps all its state in ordinary queues and bindings, so that the state is replicated like any other. A client's session is a queue,
// and its subscriptions are bindings to that queue. This file names and recognises those objects, and has the command by which a session
// changes its expiry.

// Names of the queues, bindings and arguments in which MQTT keeps its state (docs/design/mqtt.md).

const (
	// SessionPrefix begins the names of the queues of sessions and of shared subscriptions.
	SessionPrefix = "mqtt-subscription-"
	// FanOutPrefix begins the name of the queue through which a node's subscribers with QoS 0 get their messages.
	FanOutPrefix = "amq.mqtt.qos0."
	// RetainedTable holds the retained messages of a virtual host.
	RetainedTable = "amq.mqtt.retained"
	// SessionTable holds the wills of a virtual host's MQTT sessions, and the progress of their QoS 2 handshakes.
	SessionTable = "amq.mqtt.sessions"

	// MarkKey is the routing key of a mark: a binding to a session's queue that routes nothing and only stores a fact about the session. A
	// mark has one of the three arguments below.
	MarkKey = "$share"
	// ArgMarkShared names a shared subscription that the session has joined.
	ArgMarkShared = "x-mqtt-shared"
	// ArgMarkPaired marks each queue of a session that has two queues.
	ArgMarkPaired = "x-mqtt-paired"
	// ArgMarkRetained (FeatureRelease6) lists subscriptions whose retained messages the client has not acknowledged.
	ArgMarkRetained = "x-mqtt-retained"

	// ArgCopies is the queue argument that sets the number of copies of a classic queue. A policy with an ha-mode overrides it.
	ArgCopies = "x-warren-copies"

	// SessionLimit is the configuration key that limits the queues of sessions, and the Key of its refusal.
	SessionLimit = "warren.mqtt_session_limit"

	numSetArguments = 150 // the number of the command SetArguments in the Raft log
)

// IsTable reports whether a name is that of one of MQTT's tables. A table is a queue that keeps the last message for each key and has no
// consumers.
func IsTable(name string) bool { return name == RetainedTable || name == SessionTable }

// IsTable reports whether the queue is one of MQTT's tables. It needs both the name and ArgMirrored, which only versions with tables set.
func (q *Queue) IsTable() bool { return IsTable(q.Name) && markedMirrored(q.EquivalenceArgs) }

// IsSessionQueue says whether a queue of this name counts against SessionLimit, in place of ClusterQueueLimit.
func IsSessionQueue(name string) bool { return strings.HasPrefix(name, SessionPrefix) }

// IsMark reports whether a binding with these decoded arguments only stores a note of an MQTT session. Such a binding routes nothing, because no
// permission was checked for its key.
func (b *Binding) IsMark(arguments map[string]any) bool {
	return b.RoutingKey == MarkKey && b.Kind == KindQueue && IsSessionQueue(b.Destination) &&
		(arguments[ArgMarkShared] != nil || arguments[ArgMarkPaired] != nil || arguments[ArgMarkRetained] != nil)
}

// SessionQueueCount is how many of the cluster's queues are those of sessions.
func (s *State) SessionQueueCount() int { return s.sessionQueues }

// SessionLimitError returns the refusal to declare a session's queue in a cluster that has reached SessionLimit.
func SessionLimitError(name string, limit int) *Error {
	return &Error{Code: CodeLimit, Kind: KindQueue, Name: name, Key: SessionLimit, Detail: strconv.Itoa(limit)}
}

// declaredCopies returns the number of copies that the argument ArgCopies asks for, or 0 without it.
func declaredCopies(compared []Argument) int {
	a, _ := argument(compared, ArgCopies)
	n, _ := strconv.Atoi(a.Text)
	return min(max(n, 0), maxGroupSize)
}

// withCopies adds the mirroring keys for the given number of copies to a policy that has no ha-mode.
func withCopies(d policy.Definition, copies int) policy.Definition {
	out := append(withoutMirroring(d), policy.Entry{Key: "ha-mode", Value: `"exactly"`},
		policy.Entry{Key: "ha-params", Value: strconv.Itoa(copies)}, policy.Entry{Key: "ha-sync-mode", Value: `"automatic"`})
	slices.SortFunc(out, func(a, b policy.Entry) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// SetArguments replaces the arguments of a queue. It exists because an MQTT client chooses its session's expiry anew with each connection.
// It is refused with CodeNotFound, or with CodeInvalid if the queue's type would change.
type SetArguments struct {
	Queue           uint64     `msgpack:"q"`
	Arguments       []byte     `msgpack:"g"`
	EquivalenceArgs []Argument `msgpack:"c"` // the arguments that a redeclaration must match
	// OnlyLonger makes the command change nothing unless the queue would then expire later. The members of a shared subscription set their
	// expiries concurrently.
	OnlyLonger bool `msgpack:"l,omitempty"`
}

func (*SetArguments) number() uint16 { return numSetArguments }

func (s *State) setArguments(index uint64, c *SetArguments) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if declaredType(c.EquivalenceArgs) != q.DeclaredType() {
		return Result{Err: &Error{Code: CodeInvalid, Kind: KindQueue, Vhost: q.Vhost, Name: q.Name, Detail: "its type cannot change"}}
	}
	if c.OnlyLonger && expiresAfter(c.EquivalenceArgs) <= expiresAfter(q.EquivalenceArgs) {
		return r
	}
	q.Arguments, q.EquivalenceArgs = c.Arguments, c.EquivalenceArgs
	q.setEffective(s.effectiveOrNone(q.Vhost, q.match(), q.setMatch))
	s.assign(q)
	s.publish(index, q)
	return r
}

// expiresAfter is the argument x-expires in milliseconds, or the longest time if there is none.
func expiresAfter(compared []Argument) int64 {
	a, _ := argument(compared, "x-expires")
	if expires, err := strconv.ParseInt(a.Text, 10, 64); err == nil {
		return expires
	}
	return math.MaxInt64
}
