package bridge

import (
	"context"
	"fmt"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// A job repeats its bindings every rebindEvery, or every rebindEach per binding if that is longer.
const (
	rebindEvery = 5 * time.Second
	rebindEach  = 100 * time.Millisecond
)

// renewEvery is how often a queue that has no consumer yet is declared passively, so that it does not expire.
const renewEvery = 500 * time.Millisecond

// Rebinder periodically repeats the bindings of a job (a shovel or federation link) at its source. Deleting an exchange removes its
// bindings, and AMQP notifies nobody. Only one goroutine may use a Rebinder, and must close it.
type Rebinder struct {
	Source   *Connection
	Dial     func(context.Context) (*Connection, error) // opens a second connection to the source
	Progress *Progress

	secondConn *Connection
	last       time.Time
	renewed    time.Time
	logged     string
	unbound    bool // Progress currently reports a missing binding
	// rivalsSeen counts the consecutive checks that have found another consumer on the job's queue.
	rivalsSeen int
}

// Due reports whether it is time to repeat the given number of bindings.
func (r *Rebinder) Due(bindings int) bool {
	if r.last.IsZero() {
		r.last = time.Now()
	}
	if bindings == 0 {
		r.MarkBound()
	}
	return bindings > 0 && time.Since(r.last) >= max(rebindEvery, time.Duration(bindings)*rebindEach)
}

// Rebind calls bind. A failure is only logged and shown in the job's state: the job still has to move the messages that wait.
func (r *Rebinder) Rebind(ctx context.Context, bind func(*amqpclient.Channel) error) {
	c, err := r.connection(ctx)
	if err == nil {
		err = c.Do(bind)
	}
	r.last = time.Now()
	if err != nil && ctx.Err() == nil && err.Error() != r.logged {
		r.Progress.Warn("could not renew the binding to the source exchange; trying again", err)
	}
	r.logged = fmt.Sprint(err)
	if err == nil {
		r.MarkBound()
	} else if amqpclient.HasReplyCode(err, door.NotFound) { // any other failure leaves open whether the binding is there
		r.reportMissingBinding(err)
	}
}

// MarkBound notes that no binding is missing.
func (r *Rebinder) MarkBound() { r.reportMissingBinding(nil) }

// reportMissingBinding puts the reason for a missing binding into the job's status, or with nil takes it out.
func (r *Rebinder) reportMissingBinding(missing error) {
	if r.unbound != (missing != nil) {
		r.unbound = missing != nil
		r.Progress.change(func(*Status) { r.Progress.unbound = missing })
	}
}

// Renew inspects queues from time to time, so that they do not expire while they wait without a consumer for an older queue
// to be emptied. Failures are ignored: the run that consumes a queue reports them.
func (r *Rebinder) Renew(ctx context.Context, queues []string) {
	if len(queues) == 0 || time.Since(r.renewed) < renewEvery {
		return
	}
	r.renewed = time.Now()
	c, err := r.connection(ctx)
	if err != nil {
		return
	}
	for _, name := range queues {
		_, _ = c.Inspect(name)
	}
}

// KeepRenewing calls Renew until ctx ends, and then Close.
func (r *Rebinder) KeepRenewing(ctx context.Context, queues []string) {
	defer r.Close()
	for retry.Sleep(ctx, renewEvery) {
		r.Renew(ctx, queues)
	}
}

// connection returns the connection for a request. While the node holds messages of transfers, that is a second connection:
// on the first one, the answer would come behind deliveries, and reading those could overflow the window.
func (r *Rebinder) connection(ctx context.Context) (c *Connection, err error) {
	if r.secondConn != nil && r.secondConn.Err() != nil {
		r.closeSecond()
	}
	if r.secondConn == nil && (r.Source.budget == nil || r.Source.budget.Used() == 0) {
		return r.Source, nil
	}
	if r.secondConn == nil {
		r.secondConn, err = r.Dial(ctx)
	}
	return r.secondConn, err
}

// Close closes the second connection, and clears the warnings in the job's status. The next Rebinder detects any problems anew.
func (r *Rebinder) Close() {
	r.MarkBound()
	r.forgetRivals()
	r.closeSecond()
}

func (r *Rebinder) closeSecond() {
	if r.secondConn != nil {
		r.secondConn.Close()
		r.secondConn = nil
	}
}
