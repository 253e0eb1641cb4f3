//go:build soak

package life

// audit ends the load, empties all queues, and closes the ledgers.
func (l *life) audit() {
	l.clients.stop()
	l.await("the clients have left", func() error {
		return l.haveSums(map[string]int{"rabbitmq_connections": 0, "rabbitmq_queue_messages_unacked": 0})
	})
	l.checkNoLoss()
	for _, f := range l.load.flows {
		if f == l.load.purged {
			continue
		}
		l.eachQueue(f, "the last consumer of ", f.drain)
		l.closeLedger(f)
	}
	if l.load.full.book.Counts().Nacked == 0 {
		l.t.Errorf("the full queue has refused nothing")
	}
	l.t.figure("%d reply queues and %d virtual hosts have come and gone", l.load.visits.Load(), l.load.tenants.Load())
}

func (l *life) checkNoLoss() {
	if err := l.haveSums(map[string]int{"warren_queue_messages_lost": 0, "warren_last_loss_timestamp_seconds": 0}); err != nil {
		l.t.Errorf("the cluster reports a loss: %v", err)
	}
}

func (l *life) closeLedger(f *flow) {
	n := f.book.Counts()
	if f == l.load.latest {
		if n.Delivered != bound {
			l.t.Errorf("%s has held %d messages instead of %d", f.name, n.Delivered, bound)
		}
		for seq := uint64(1); seq+bound <= n.Sent; seq++ { // newer ones may have pushed these out
			_, err := f.book.Deliver(seq, true)
			l.t.must(err)
		}
	}
	confirmed, lost, example := f.book.Audit()
	l.t.figure("%s: %d confirmed, %d lost, %d refused, %d delivered again", f.name, confirmed, lost, n.Nacked, n.Doubled)
	if lost > 0 {
		l.t.Errorf("%s: %d confirmed messages are lost, first number %d of %s", f.name, lost, example, f.queueOf(example))
	}
	if unmarked := n.Doubled - n.Redelivered; unmarked > 0 {
		l.t.Errorf("%s: %d messages came again without the flag", f.name, unmarked)
	}
	if altered := f.altered.Load(); altered > 0 {
		l.t.Errorf("%s: %d messages came altered, or from the wrong queue", f.name, altered)
	}
}
