package queue

import (
	"slices"

	"warren/dataplane/base/info"
)

// GroupFigures returns the figures of a queue with groups, or nil. Its cost does not depend on the number of keys.
func (p *Process) GroupFigures() *info.Groups {
	o, grouped := p.order.(*groups)
	if !grouped || !p.active() {
		return nil
	}
	f := &info.Groups{
		Ordered: p.set.Groups.Ordered, Keys: len(o.byID), BlockedKeys: o.blocked.groups, BlockedMessages: o.blocked.messages,
		BehindLate: o.overtaken.messages, SharedGroups: o.shared, Memory: int64(len(o.byID))*keyBytes + int64(o.messages)*positionBytes,
	}
	if g := o.byID[idOf("")]; g != nil {
		f.Keyless = g.length()
	}
	if !o.scanned {
		f.Unscanned = max(1, p.b.Stats().Messages-o.messages-len(o.left))
	}
	return f
}

// KeyReport describes the longest groups of a queue with groups, and the longest blocked one if there is any. It reads one message of
// each for the name of its key.
func (p *Process) KeyReport() (report info.KeyReport) {
	o, grouped := p.order.(*groups)
	if !grouped || !p.active() {
		return report
	}
	// The first levels of a heap hold as many of its least elements as there are levels.
	top := slices.Clone(o.byLength[:min(len(o.byLength), 1<<info.MaxLongestGroups-1)])
	slices.SortFunc(top, compareLengths)
	worst := o.blocked.first
	for g := worst; g != nil; g = g.next {
		if compareLengths(g, worst) < 0 {
			worst = g
		}
	}
	for _, g := range top[:min(len(top), info.MaxLongestGroups)] {
		report.Longest = append(report.Longest, p.describeGroup(o, g))
	}
	if worst != nil {
		report.LongestBlocked = new(p.describeGroup(o, worst))
	}
	for _, n := range p.peers {
		for _, c := range n.consumers {
			if c.args.NoAck {
				report.AutoAckConsumers++
			} else if c.args.Prefetch == 0 && !c.args.Credited {
				report.UnlimitedConsumers++
			}
		}
	}
	return report
}

func (p *Process) describeGroup(o *groups, g *keyGroup) info.Group {
	d := info.Group{Messages: g.length(), Shared: g.isShared()}
	var away []uint64
	for seq, of := range o.left {
		if of == g {
			away = append(away, seq)
		}
	}
	if g.line == &o.blocked && len(away) > 0 {
		d.Blocker = p.describeBlocker(slices.Min(away))
	}
	if i := slices.IndexFunc(g.seqs, p.holds); i >= 0 {
		e, ok := p.read(g.seqs[i])
		if ok {
			key := p.set.Groups.Key.Of(&e.Message)
			d.Key = new(key[:min(len(key), info.MaxKeyBytes)])
		}
	}
	return d
}

// describeBlocker says what has become of a taken message that holds up its key.
func (p *Process) describeBlocker(seq uint64) *info.GroupBlocker {
	b := &info.GroupBlocker{Attempts: p.returns(seq)}
	u, outstanding := p.unacked[seq]
	switch letter := p.letters.pending[seq]; {
	case outstanding:
		b.State, b.Node, b.HeldFor, b.HeldAtLeast = info.BlockerUnacknowledged, u.node.id.Name, p.now.Sub(u.since), u.inherited
		if u.consumer != nil {
			holder := u.consumer.asUnackedConsumer()
			b.Channel, b.ConsumerTag = holder.Channel, holder.Tag
		}
	case p.retries.has(seq):
		b.State, b.RetryIn = info.BlockerDelayed, max(0, p.b.RetryTime(seq).Sub(p.now))
	case letter != nil && letter.lent:
		b.State = info.BlockerMoving
	default:
		b.State = info.BlockerDeadLetter
	}
	return b
}
