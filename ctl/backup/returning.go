package backup

import (
	"fmt"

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
			return fmt.Sprintf("%s, and only the %d present ones are saved; %s, or give up a node that is gone with forget_cluster_node",
				c.DescribeReturning(), c.Present, c.Remedy())
		}
	}
	return ""
}
