package queue

// This file changes the options of a queue whose declaration an operator has altered, for example to add priorities. The ready messages,
// the consumers and the counts of attempts are arranged by the options at the start of a term, so an acting master keeps its old options
// until its term starts again. The owner calls Alter, then runs a handover as for a planned move (handover.go) so that no delivery is lost
// or repeated, and then calls Restart.

// alterable are the options that can differ between two declarations of a queue.
type alterable struct {
	priorities   int
	singleActive bool
	attempts     AttemptMarker
}

func (o *Options) alterable() alterable { return alterable{o.Priorities, o.SingleActive, o.Attempts} }

// Alter takes Priorities, SingleActive, Attempts and Altered from the options of the queue's new declaration. If AwaitsRestart is true
// afterwards, they take effect with the next term.
func (p *Process) Alter(o Options) {
	p.opt.Altered, p.altered = o.Altered, nil // opt.Altered: the queue may have had other options; p.altered: the options that wait
	if wanted := o.alterable(); wanted != p.opt.alterable() {
		p.altered = &wanted
	}
	if p.state == idle {
		p.adoptAltered()
	}
}

// AwaitsRestart reports whether this master still works by the options of an earlier declaration.
func (p *Process) AwaitsRestart() bool { return p.altered != nil }

// adoptAltered puts the options of the last Alter into effect. It reports whether the queue thereby begins to count attempts.
func (p *Process) adoptAltered() (beginsCounting bool) {
	if p.altered == nil {
		return false
	}
	beginsCounting = p.counter() == nil && p.altered.attempts != nil
	p.opt.Priorities, p.opt.SingleActive, p.opt.Attempts = p.altered.priorities, p.altered.singleActive, p.altered.attempts
	p.altered = nil
	return beginsCounting
}

// Restart ends a handover by starting the term again on this master, with the options of the last Alter. All nodes attach anew, and
// name their consumers and outstanding deliveries.
func (p *Process) Restart() error {
	if err := p.CompleteHandover(); err != nil {
		return err
	}
	err := p.restartTerm()
	p.CatchUp()
	return err
}
