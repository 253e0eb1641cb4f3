// Package contents says what a queue contains: the messages that are present, and those that may still return from another node
// (docs/design/recovery.md, What a queue contains). Code that saves, limits or deletes a queue asks [Of], because the queue's length leaves
// the returning messages out. The package is pure: the caller supplies the [Sources] from the metadata, and the [Account] from a copy.
package contents

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// Contents is what a queue contains. Messages that are lost for good are not part of it.
type Contents struct {
	// Present counts the messages that the queue has now.
	Present uint64
	// Missing counts the messages that may return to their old positions. It is an upper bound, since the other copies may lack some too.
	Missing uint64
	// Quarantined counts the messages that a node has yet to give back. They return to the queue's tail.
	Quarantined uint64
	// Unknown means that an unknown number of further messages may return.
	Unknown bool
	// WaitsFor names the nodes from which messages may return, in alphabetical order. It lacks the nodes that have the Quarantined messages
	// unless the Sources name them.
	WaitsFor []string
}

// Sources are the places outside a queue from which messages may return to it.
type Sources struct {
	// Holders are the nodes of the queue's holders ([state.Member.Holder]).
	Holders []string `msgpack:"holders,omitempty"`
	// Unsearched are the nodes of other copies that are outside the view, so that the master could not ask them for messages that its disk
	// has lost.
	Unsearched []string `msgpack:"unsearched,omitempty"`
	// Late are the nodes of the late copies ([state.LateCopy]) that have not been compared with the queue, and may have confirmed messages.
	Late []string `msgpack:"late,omitempty"`
	// Quarantined counts the messages in doubt that nodes have yet to give back. The metadata do not say which nodes have them, so Keepers
	// is empty unless WithKeepers has set it.
	Quarantined uint64   `msgpack:"quarantined,omitempty"`
	Keepers     []string `msgpack:"keepers,omitempty"`
}

// Account is what a copy knows of its queue's messages.
type Account struct {
	// Known is false if no copy has answered. The other fields are then empty.
	Known   bool
	Present uint64
	// Lost counts the messages that the queue has lost and not got back. LostMore means that an unknown number of others is lost too.
	Lost     uint64
	LostMore bool
	// HasPositions means that the queue knows where lost messages stood, and so can ask any copy for them.
	HasPositions bool
}

// Of returns what a queue contains.
func Of(s Sources, a Account) Contents {
	c := Contents{Present: a.Present, Quarantined: s.Quarantined, Unknown: len(s.Late) > 0, WaitsFor: slices.Concat(s.Late, s.Keepers)}
	copies := s.Holders
	if a.HasPositions || !a.Known {
		copies = slices.Concat(copies, s.Unsearched)
	}
	unknown := a.LostMore || !a.Known
	mayLackMessages := a.Lost > 0 || unknown
	if len(copies) > 0 && mayLackMessages {
		c.Missing, c.Unknown, c.WaitsFor = a.Lost, c.Unknown || unknown, append(c.WaitsFor, copies...)
	}
	slices.Sort(c.WaitsFor)
	c.WaitsFor = slices.Compact(c.WaitsFor)
	return c
}

// OfQueue is Of for a queue's record and the figures of its master. For nodes, see SourcesOf.
func OfQueue(q *state.Queue, nodes []*state.Node, f info.Figures) Contents {
	return Of(SourcesOf(q, nodes), AccountOf(f))
}

// AccountOf returns the account in the figures of a queue's master.
func AccountOf(f info.Figures) Account {
	return Account{Known: f.Known, Present: f.Messages, Lost: f.KnownLost(), LostMore: f.LostMore, HasPositions: f.LostPositions != ""}
}

// SourcesOf finds the sources in a queue's record. nodes are the nodes of the cluster. Without them, a late copy that is no longer a member
// of the queue is left out.
func SourcesOf(q *state.Queue, nodes []*state.Node) Sources {
	s := Sources{Holders: q.Holders()}
	// A promotion with loss marks every copy that may have the messages as a holder. Any other copy has been searched since, and its later
	// absence must not revive messages that are lost for good.
	holdersSuffice := q.KeepsHolders() && q.LastLossEpoch > 0
	for _, m := range q.Members {
		complete := m.Node == q.Master || q.Status == state.QueueDown && q.Vouches(m.Node)
		if !holdersSuffice && !complete && !m.Holder && m.JoinIndex > 0 && m.State != state.MemberUp {
			s.Unsearched = append(s.Unsearched, m.Node)
		}
	}
	if q.Type == state.Stream || q.IsTable() { // only an operator gives their quarantined messages back
		return s
	}
	s.Quarantined = q.LateMessages()
	for _, late := range q.LateCopies {
		// If no machine has lost power, a copy has no further confirmed messages if it was behind, or if several others were compared.
		harmless := late.NoPowerLoss && (late.Behind || !late.Alone)
		if !harmless && isAbsent(q, nodes, late.Node) {
			s.Late = append(s.Late, late.Node)
		}
	}
	return s
}

// isAbsent reports whether a node's copy is outside the queue's view, or, if the node is no member of the queue, whether the node is down.
func isAbsent(q *state.Queue, nodes []*state.Node, node string) bool {
	if m, member := q.Member(node); member {
		return m.State != state.MemberUp
	}
	return slices.ContainsFunc(nodes, func(n *state.Node) bool { return n.Name == node && !n.Status.Up() })
}

// WithKeepers names the nodes that may give the quarantined messages back. If there is none, those messages do not return.
func (s Sources) WithKeepers(nodes []string) Sources {
	if len(nodes) == 0 || s.Quarantined == 0 {
		s.Quarantined, nodes = 0, nil
	}
	s.Keepers = nodes
	return s
}

// ExpectMessages reports whether the metadata alone give a reason to expect messages. An unsearched copy is no such reason, since every
// mirror that stops becomes one.
func (s Sources) ExpectMessages() bool { return len(s.Holders)+len(s.Late) > 0 || s.Quarantined > 0 }

// Returning counts the messages that may return, apart from an Unknown number.
func (c Contents) Returning() uint64 { return c.Missing + c.Quarantined }

// MayGrow reports whether any message may still return, so that the present messages are not all.
func (c Contents) MayGrow() bool { return c.Returning() > 0 || c.Unknown }

// DescribeReturning returns a clause about the messages of a queue that MayGrow, such as "2000 messages may still return from rabbit@a".
func (c Contents) DescribeReturning() string {
	amount := fmt.Sprintf("%d messages", c.Returning())
	if c.Returning() == 1 {
		amount = "1 message"
	}
	switch {
	case c.Unknown && c.Returning() == 0:
		amount = "an unknown number of messages"
	case c.Unknown:
		amount += " and an unknown number of others"
	}
	from := "quarantine"
	if len(c.WaitsFor) > 0 {
		from = strings.Join(c.WaitsFor, " or ")
	}
	return amount + " may still return from " + from
}

// Remedy returns a clause that tells an operator how to get the messages of a queue that MayGrow back.
func (c Contents) Remedy() string {
	const wait = "wait until the messages are back ('rabbitmqctl why' shows what they wait for)"
	switch len(c.WaitsFor) {
	case 0:
		return wait
	case 1:
		return "start " + c.WaitsFor[0] + " if it is down, and " + wait
	}
	return "start " + strings.Join(c.WaitsFor, " and ") + " if they are down, and " + wait
}
