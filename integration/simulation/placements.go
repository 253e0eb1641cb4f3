package simulation

import (
	"fmt"
	"slices"
	"sync"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// placements follows which nodes have a place in which queues, and checks each synchronised copy that loses its place.
type placements struct {
	mu      sync.Mutex
	carries map[string]bool // the members of the cluster that are no witnesses, whether they are up or not
	tenures map[copyOf]int  // a number for each place that exists, which is new when the node gets a place again
	issued  int
	wrong   []string
}

func (p *placements) observe(changes []state.Change) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.carries == nil {
		p.carries, p.tenures = map[string]bool{}, map[copyOf]int{}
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
	for _, m := range now.Members {
		if place := (copyOf{now.Name, m.Node}); p.tenures[place] == 0 {
			p.issued++
			p.tenures[place] = p.issued
		}
	}
	if old == nil {
		return
	}
	for _, m := range old.Members {
		if _, stays := now.Member(m.Node); stays {
			continue
		}
		delete(p.tenures, copyOf{now.Name, m.Node})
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

// tenure is the number of a node's present place in a queue, 0 if it has none.
func (p *placements) tenure(queue, node string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tenures[copyOf{queue, node}]
}

func (p *placements) complaints() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.wrong)
}
