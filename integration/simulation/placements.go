package simulation

import (
	"fmt"
	"slices"
	"sync"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// placements checks each synchronised copy that loses its place in a queue.
type placements struct {
	mu      sync.Mutex
	carries map[string]bool // the members of the cluster that are no witnesses, whether they are up or not
	wrong   []string
}

func (p *placements) observe(changes []state.Change) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.carries == nil {
		p.carries = map[string]bool{}
	}
	for _, c := range changes {
		switch {
		case c.Kind == state.NodeForgotten:
			delete(p.carries, c.OldNode.Name)
		case c.Node != nil:
			p.carries[c.Node.Name] = !c.Node.Witness
		case c.Queue != nil:
			p.queue(c.OldQueue, c.Queue)
		}
	}
}

func (p *placements) queue(old, now *state.Queue) {
	if old == nil {
		return
	}
	for _, m := range old.Members {
		if _, stays := now.Member(m.Node); stays {
			continue
		}
		left, wanted := now.SynchronisedCopies(), p.wanted(now)
		if byOperator := now.Type.ByMajority(); m.Synchronised && !byOperator && left < wanted {
			p.wrong = append(p.wrong, fmt.Sprintf("the synchronised copy of %s on %s is deleted, and leaves %d of the %d that the policy asks for",
				now.Name, m.Node, left, wanted))
		}
	}
}

// wanted is the number of copies that the queue's policy asks for.
func (p *placements) wanted(q *state.Queue) int {
	mode, count, listed := q.Effective.Placement()
	for node, carries := range p.carries {
		named := mode == placement.ModeAll || slices.Contains(listed, node)
		if carries && named {
			count++
		}
	}
	return max(count, 1)
}

func (p *placements) complaints() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.wrong)
}
