package backup

import (
	"fmt"
	"slices"
	"strings"

	"warren/ctl/backup/archive"
	"warren/ctl/monitor/why"
	queuecontents "warren/dataplane/broker/queues/contents"
	"warren/dataplane/mirror/snapshot"
)

// AccountOf returns what the survey of a copy says about its queue's messages.
func AccountOf(s *snapshot.Survey) queuecontents.Account {
	a := queuecontents.Account{Known: true, Present: s.Held.Count()}
	if l := s.Losses; l != nil {
		a.Lost, a.LostMore, a.HasPositions = l.Count, l.More, len(l.Positions) > 0
	}
	return a
}

// returningReason says which messages the backup lacks because they had not returned to the queue at the cut, or returns "". The metadata
// may have changed during the cut, so it consults the sources from before and after the survey.
func (q *source) returningReason() string {
	for _, sources := range []*queuecontents.Sources{q.sourcesAfterCut, q.Sources} {
		if sources == nil {
			continue
		}
		if c := queuecontents.Of(*sources, AccountOf(&q.survey)); c.MayGrow() {
			// The text has no count of the present messages, because a standby's follower prints it again whenever it changes.
			return fmt.Sprintf("%s, and only the messages that it has now are saved; %s%s", c.DescribeReturning(), c.Remedy(), giveUpAdvice(c.WaitsFor))
		}
	}
	return ""
}

// giveUpAdvice returns a clause with the commands that end the wait for nodes, or "" if no node is known.
func giveUpAdvice(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	var commands []string
	for _, node := range nodes {
		commands = append(commands, "rabbitmqctl forget_cluster_node "+why.Quote(node)+" --force")
	}
	return "; if a node's disk is lost, give up its messages with: " + strings.Join(commands, "; ")
}

// noteLostBefore names the earlier backups that have messages which a selected queue had lost by the time of the chosen backup. The chosen
// backup is complete once the holder of those messages is given up, so nothing else would lead the operator to the earlier one.
func (r *restoreJob) noteLostBefore(sh *candidates) {
	b := r.out.Backup
	hasLost := map[uint64]*archive.Queue{} // by ID
	for i := range b.Queues {
		if q := &b.Queues[i]; r.includes(q.Name) && (q.LossEpoch > 0 || q.Lost > 0) {
			hasLost[q.ID] = q
		}
	}
	for _, id := range slices.Backward(sh.ids) {
		if id >= b.ID || len(hasLost) == 0 {
			continue
		}
		old, _, err := sh.dir.Load(id)
		if err != nil || old.Cluster != b.Cluster {
			continue // verify and prune report an unreadable backup
		}
		for i := range old.Queues {
			was := &old.Queues[i]
			now := hasLost[was.ID]
			if now == nil || !now.LostSince(was) {
				continue
			}
			delete(hasLost, was.ID)
			if n := was.Messages() - was.SharedWith(now); n > 0 {
				r.note("%s lacked messages after a failure when backup %s was made. The earlier backup %s has %d messages of the queue that this one lacks, "+
					"unless consumers have had them or you have restored them already; to add that backup's messages, restore with --id %s --vhost %s --queue %s --if-not-empty append",
					now.Name, b.ID, id, n, id, why.Quote(now.VHost), why.Quote(now.Name.Name))
			}
		}
	}
}
