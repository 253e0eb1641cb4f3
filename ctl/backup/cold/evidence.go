package cold

import (
	"fmt"
	"slices"
	"strings"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

// This file decides whether the copies of a queue in the data directories have all its confirmed messages. A copy cannot know what its
// queue confirmed after the copy dropped out, so the decision relies on the metadata, which record the copies that stayed in sync. Such a
// copy vouches for its queue.

const endUnknownReason = "it is not known whether later messages are missing: the journal of its best copy is damaged, " +
	"was being written when its node died, or has no digests, like those of releases before 0.3"

// evidence is what the newest metadata say about the directories.
type evidence struct {
	dirs   []*dataDir // newest first
	queues map[uint64]*state.Queue
	nodes  []*state.Node
	// lastDeclared is the ID of the newest queue.
	lastDeclared uint64
	// absentVoters names the Raft voters whose metadata are in no directory, if they are a majority. Such a majority may have continued without
	// the others.
	absentVoters []string
	// copiedWhileRunning are the directories that were copied while their nodes still ran.
	copiedWhileRunning map[*dataDir]bool
}

// newEvidence gathers the evidence from directories that are sorted newest first.
func newEvidence(dirs []*dataDir) *evidence {
	e := &evidence{dirs: dirs, queues: map[uint64]*state.Queue{}, nodes: dirs[0].metadata.Nodes(), absentVoters: absentMajority(dirs)}
	for _, q := range dirs[0].metadata.Queues() {
		e.queues[q.ID] = q
		e.lastDeclared = max(e.lastDeclared, q.ID)
	}
	e.copiedWhileRunning = map[*dataDir]bool{}
	for _, d := range dirs {
		e.copiedWhileRunning[d] = copiedEarly(d, dirs[0].metadata)
	}
	return e
}

// copiedEarly reports whether the newest metadata show that a node went on after its directory was copied. Such a copy looks like the disk
// of a node that has crashed. The proof is that the same incarnation later stopped cleanly, or became a member of a queue that the metadata
// in the directory do not know.
func copiedEarly(d *dataDir, newest *state.State) bool {
	record, known := newest.Node(d.identity.Node)
	if d.identity.Closed || !known || record.Incarnation != d.identity.Incarnation {
		return false
	}
	if record.Status == state.NodeStopped {
		return true
	}
	return d.metadata != nil && slices.ContainsFunc(newest.Queues(), func(q *state.Queue) bool {
		m, member := q.Member(d.identity.Node)
		return member && m.Incarnation == d.identity.Incarnation && !d.metadata.HadQueue(q.ID)
	})
}

// isBehindOtherCopy reports whether another copy has messages beyond the end of c, whose node did not shut down cleanly. c may then be an early
// snapshot, and proves nothing about where the queue ended.
func isBehindOtherCopy(c *queueCopy, copies []*queueCopy) bool {
	return !c.dir.identity.Closed && slices.ContainsFunc(copies, func(other *queueCopy) bool {
		return other.Epochs.Newest() == c.Epochs.Newest() && len(other.Held.Without(snapshot.Between(0, c.Next))) > 0
	})
}

// absentMajority names the voters for which no directory has readable metadata, if they are a majority; otherwise nil.
func absentMajority(dirs []*dataDir) (absentVoters []string) {
	voters := 0
	for _, m := range dirs[0].members {
		if !m.Voter {
			continue
		}
		voters++
		if !slices.ContainsFunc(dirs, func(d *dataDir) bool { return d.identity.Node == m.Name && d.metadata != nil }) {
			absentVoters = append(absentVoters, m.Name)
		}
	}
	if len(absentVoters) <= voters/2 {
		return nil
	}
	return absentVoters
}

func (e *evidence) majorityMissingReason() string {
	return fmt.Sprintf("no directory has the metadata of %s, which are a majority and may have gone on alone",
		strings.Join(e.absentVoters, ", "))
}

// unknownQueues returns an entry for the backup's Missing if a majority may have declared queues that no directory knows.
func (e *evidence) unknownQueues() []archive.MissingQueue {
	if len(e.absentVoters) == 0 {
		return nil
	}
	name := archive.Name{Name: fmt.Sprintf("number %d or higher", newestID(e.dirs[0].metadata)+1)}
	return []archive.MissingQueue{{Name: name, Reason: "there may be newer queues: " + e.majorityMissingReason()}}
}

// doubt says why the copies may lack messages that the queue has confirmed. It returns "" if one of them has all.
func (e *evidence) doubt(q *state.Queue, copies []*queueCopy) string {
	if offline.PromotedWithLoss(q) {
		return "a copy that was not synchronised became its master, so confirmed messages may be missing"
	}
	var vouching []string
	for _, m := range q.Members {
		if offline.HoldsConfirmed(q, m.Node) {
			vouching = append(vouching, m.Node)
		}
	}
	reason := "the newest metadata know no copy that has all confirmed messages"
	if len(vouching) > 0 {
		reason = fmt.Sprintf("its copies here had fallen out of sync; the newest metadata say that all confirmed "+
			"messages are on %s, and no directory has such a copy", strings.Join(vouching, ", "))
	}
	for _, c := range copies {
		switch node := c.dir.identity.Node; {
		// The first case skips a copy that does not vouch for the queue. Each later case is a reason to distrust a copy that does.
		case !slices.Contains(vouching, node) && !e.stoppedLast(q, c, copies):
		case c.openEnded: // the copy may have lost messages at its end
			reason = endUnknownReason
		case isBehindOtherCopy(c, copies):
			reason = fmt.Sprintf("%s may be older than the last disk of %s: a copy that was out of sync has later messages", c.dir.path, node)
		case c.dir.storeIsOlder:
			reason = fmt.Sprintf("the messages in %s are older than the rest of that directory", c.dir.path)
		case e.copiedWhileRunning[c.dir] || e.isOutdatedDisk(q, c):
			reason = fmt.Sprintf("%s is not the directory that %s had last, according to the newest metadata", c.dir.path, node)
		case len(e.absentVoters) > 0 && !haveAllMembersCopies(q, copies):
			reason = "it is not known whether its copies here stayed in sync: " + e.majorityMissingReason()
		default:
			return ""
		}
	}
	return reason
}

// returningReason says which messages could still have returned to the queue and are not in the pieces, or returns "". copies are sorted
// newest first.
func (e *evidence) returningReason(q *state.Queue, copies []*queueCopy, pieces []piece) string {
	// The pieces have the lost messages of the copies that were read, and setAsideReason names the directories with quarantined messages.
	wasRead := func(node string) bool {
		return slices.ContainsFunc(e.dirs, func(d *dataDir) bool { return d.identity.Node == node })
	}
	var unread []string
	for _, n := range e.nodes {
		if !n.Witness && !wasRead(n.Name) {
			unread = append(unread, n.Name)
		}
	}
	s := contents.SourcesOf(q, e.nodes).WithKeepers(unread)
	for _, nodes := range []*[]string{&s.Holders, &s.Unsearched, &s.Late} {
		*nodes = slices.DeleteFunc(*nodes, wasRead)
	}
	account := backup.AccountOf(&copies[0].Survey)
	for _, p := range pieces {
		account.Lost -= min(account.Lost, p.positions.Intersect(copies[0].wanted).Count())
	}
	if c := contents.Of(s, account); c.MayGrow() {
		return c.DescribeReturning() + "; add the data directory of each such node"
	}
	return ""
}

// isOutdatedDisk reports whether the newest metadata refer to a later state of the node's disk than the copy's, or to another disk.
func (e *evidence) isOutdatedDisk(q *state.Queue, c *queueCopy) bool {
	d := c.dir
	m, _ := q.Member(d.identity.Node)
	// incarnation is the life of the node that the metadata rely on. For a queue that is down, that is the life in which the copy was last
	// synchronised.
	incarnation := m.Incarnation
	for _, p := range q.LastSynchronised {
		if p.Node == m.Node && q.Status == state.QueueDown {
			incarnation = p.Incarnation
		}
	}
	// identity.Incarnation is the newest incarnation that used the disk, and identity.Up the newest that was proposed to the cluster from
	// it, or 0. identity.Closed says that the node closed its store cleanly. c.Next is the position after the copy's last message.
	switch {
	case d.identity.Up > 0 && d.identity.Up < incarnation, d.identity.Incarnation < incarnation:
		return true
	case c.Next <= 1 && d.identity.Up > incarnation && !d.store.CompleteSince(incarnation): // the empty copy may have been created anew
		return true
	case d.metadata == nil:
		return false
	}
	// A node that was still a member would know of its own joining, and of the queues declared since.
	return d.index() < m.JoinIndex || m.Synchronised && !d.identity.Closed && !d.metadata.HadQueue(e.lastDeclared)
}

// stoppedLast reports whether the nodes were stopped and copied one after the other, and the copy's node came last. Its log then ends with
// its own shutdown, and the backup reflects that moment.
func (e *evidence) stoppedLast(q *state.Queue, c *queueCopy, copies []*queueCopy) bool {
	d := c.dir
	m, _ := q.Member(d.identity.Node)
	if d != e.dirs[0] || c != copies[0] || !d.identity.Closed || len(e.dirs) == 1 || q.Status != state.QueueRunning ||
		m.State != state.MemberAway || m.Incarnation != d.identity.Incarnation || !haveAllMembersCopies(q, copies) {
		return false
	}
	// Each other node must have been stopped cleanly too, and restarted since.
	return !slices.ContainsFunc(e.dirs[1:], func(other *dataDir) bool {
		record, _ := d.metadata.Node(other.identity.Node)
		return !other.identity.Closed || record == nil || record.Incarnation <= other.identity.Incarnation
	})
}

// haveAllMembersCopies reports whether there is a copy from each member of the queue.
func haveAllMembersCopies(q *state.Queue, copies []*queueCopy) bool {
	return !slices.ContainsFunc(q.Members, func(m state.Member) bool {
		return !slices.ContainsFunc(copies, func(c *queueCopy) bool { return c.dir.identity.Node == m.Node })
	})
}
