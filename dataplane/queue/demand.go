package queue

// Demand tells a federation link whether the queue that it feeds needs more messages. As in RabbitMQ, consumers with a negative priority do
// not count. Federation links consume with such a priority, and two links that fed each other would otherwise send messages round for ever.
type Demand struct {
	// Ready is how many messages wait for a consumer.
	Ready int
	// Consumers is set if the queue has consumers that count, and Waiting if one of them has room for a message.
	Consumers, Waiting bool
}

// Demand says whether the queue could deliver more messages than it has.
func (p *Process) Demand() Demand {
	d := Demand{Ready: p.readyCount()}
	if p.set.Paused {
		return d
	}
	// Messages behind a blocked key are no work for the consumers. Those then have room whatever the link brings, so the link must stop by
	// the length of the backlog.
	satisfied := false
	if groups := p.GroupFigures(); groups != nil && groups.Ordered {
		satisfied, d.Ready = d.Ready >= p.opt.PublishCount, max(0, d.Ready-groups.Waiting())
	}
	for _, g := range p.consumers.groups {
		if g.priority < 0 {
			break
		}
		d.Consumers = true
		for i := 0; i < g.line.Len() && !d.Waiting && !satisfied; i++ {
			d.Waiting = (*g.line.At(i)).hasRoom()
		}
	}
	return d
}
