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
	for _, g := range p.consumers.groups {
		if g.priority < 0 {
			break
		}
		d.Consumers = true
		for i := 0; i < g.line.Len() && !d.Waiting; i++ {
			d.Waiting = (*g.line.At(i)).hasRoom()
		}
	}
	return d
}
