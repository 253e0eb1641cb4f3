package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

const (
	// finishTimeout is how long a stopped run keeps moving the messages that it has already received, so that they are not delivered twice.
	finishTimeout = 5 * time.Second
	// ackDelay is how long a run with a Count withholds its last acknowledgements while it waits for the remaining messages.
	ackDelay = 100 * time.Millisecond
	// fullPrefetchTimeout is how long a stopped run waits for deliveries that it has asked for.
	fullPrefetchTimeout = time.Second
	// maxPublishedKinds bounds how many combinations of exchange and user a run remembers.
	maxPublishedKinds = 256
)

// OutgoingMessage is an outgoing message: a delivery from the source, in the form in which it is published to the destination.
type OutgoingMessage struct {
	amqpclient.Content
	Drop      bool // acknowledge it, and do not publish it
	Mandatory bool // it must reach a queue, even if it is published to an exchange
	// StoredSeparately marks a letter that the destination stores separately from unmarked letters, so that a crash may keep one kind and lose
	// the other. The lost letters would then be published again behind newer messages. The two kinds are therefore never unconfirmed at the
	// same time.
	StoredSeparately bool
	// Via is a value that Flow.Address passes to Flow.Prepare.
	Via string
	// Err is why the message cannot be published.
	Err error
	// Resume is for Flow.OnProgress: the position from which a stream delivers this message again.
	Resume StreamPosition

	size int64        // the bytes that its delivery takes in the run's window
	kept *keptMessage // set if the letter is the retry of a kept unroutable message
}

// StreamPosition is the offset of the next message to read, and a fingerprint of the message before it, or 0 if that is unknown.
type StreamPosition struct {
	Next int64
	Last uint64
}

// Flow describes how to move messages from a source queue to a destination. One call of Flow.Run is called a run. A kept message is one
// that the destination cannot route; it stays unacknowledged at the source while later messages are moved.
type Flow struct {
	// Source is an open channel or link. The run consumes Queue on it, with Tag and Arguments, and has at most Window messages in flight.
	// An amqpclient.Window limits their bytes.
	Source     Source
	Queue, Tag string
	Arguments  door.Table
	Window     int
	// Sizes, if not nil, holds the sizes of the job's earlier messages. The bodies of such a job may be spooled to disk, so Address must
	// leave them unchanged.
	Sizes *SizeEstimator
	// CaughtUp is set if the source is a stream that has no new messages.
	CaughtUp bool
	// Prefetched holds messages that were fetched on Source before the run. They are moved first.
	Prefetched []amqpclient.Delivery
	// Open opens the destination's channel: at the start, and again when the channel was closed or its queue was lost. The run closes the
	// channel.
	Open func() (*amqpclient.Channel, error)
	// Attach, if not nil, takes the place of Open and Prepare for a destination of AMQP 1.0.
	Attach func() (*Sender, error)
	// Redial, if not nil, opens another connection to the source, over which a run that has lost its own keeps the queue from expiring.
	Redial func(context.Context) (*Connection, error)
	// RetryOpen makes the run keep its messages and try again while Open fails.
	RetryOpen bool
	// Attempts, if not 0, is how often a message may be refused before the run ends with a *StuckError.
	Attempts int
	// Depth, if not nil, returns the number of ready messages in the destination queue.
	Depth func() (int, error)
	// Unroutable must be AwaitQueue unless Mode is OnConfirm. Kept messages count towards Count, and Idle does not end a run that keeps
	// any.
	Unroutable Unroutable

	Mode  transfer.Mode
	Count int64 // messages to move; negative: no limit
	// Idle, if not 0, ends the run without an error when no message is in flight, the source queue is empty, and nothing has arrived for
	// this long.
	Idle time.Duration
	// Drained, if not nil, says for Idle whether the queue is empty.
	Drained func() (bool, error)
	// Recount, if not 0, is how often the run asks for the source queue's length, to end without an error when that is 0. Count and Idle
	// may not suffice: counted messages can vanish, and a slow publisher can keep the run from ever being idle.
	Recount time.Duration
	// CancelReorders is set if the source requeues deliveries that are in flight during a cancel behind all other messages. A run that ends
	// by Recount then does not cancel its consumer, but lets the closing of the channel return the deliveries in order.
	CancelReorders bool
	// OwnQueue is set if the job has declared the source queue, so that any node may Retire it once it looks unused and empty. A stopped
	// run therefore leaves its consumer attached for as long as it holds messages.
	OwnQueue bool
	// Pause, when it is closed, ends the run without an error as soon as all delivered messages have been moved or kept.
	Pause <-chan struct{}

	// Address turns a delivery into the letter that is published. Prepare, if not nil, is called before each publish.
	Address func(*amqpclient.Delivery) OutgoingMessage
	Prepare func(*amqpclient.Channel, *OutgoingMessage) error
	// OnStarted, if not nil, is called when both ends are open.
	OnStarted func()
	// OnMoved is called with the number of further messages that were acknowledged to the source.
	OnMoved func(int)
	// OnProgress, if not nil, is called before OnMoved with how many more deliveries have been moved or kept, in the order of their
	// delivery. oldestKept is the OutgoingMessage.Resume of the oldest message that the run still keeps, or nil.
	OnProgress func(n int, oldestKept *StreamPosition)
	// OnUnroutableKept, if not nil, is called when the run begins to keep unroutable messages.
	OnUnroutableKept func()
	// Progress, if not nil, counts the messages that have arrived, and those that were dropped.
	Progress *Progress
	// OnRefused is called with the reason whenever messages wait for the destination, and with nil when they move again.
	// Two goroutines may call it at once.
	OnRefused func(error)

	maxKeptOverride int // replaces maxKept if it is not 0; only tests set it
}

var (
	errCancelled  = errors.New("the source queue was deleted, or has moved to another node")
	errKeyNotUTF8 = errors.New("its routing key is not UTF-8, which Warren refuses")
)

// Run moves messages until the count is reached (nil), ctx ends, or the source or destination fails. The caller closes the source's
// channel, and the source then redelivers the unacknowledged messages.
//
// A source may count how often it gets a message back, and finally drop it. The run therefore takes no more messages than it will move,
// moves those it has received before it ends, and holds on to a message that the destination refuses.
func (f *Flow) Run(ctx context.Context) error {
	r := &run{Flow: f, transfer: transfer.New[OutgoingMessage](f.Mode, f.Count, f.Window)}
	r.alarm.refused, r.recount = f.OnRefused, time.Tick(f.Recount)
	if f.Progress == nil {
		f.Progress = DiscardProgress()
	}
	keep := &queueKeeper{flow: f}
	defer keep.start(ctx)()
	if err := r.open(); err != nil {
		return err
	}
	defer func() { r.to.Close() }()
	defer r.dropUnansweredObserved()
	r.held = f.Source.OpenWindow()
	defer r.held.Close()
	r.kept.diskBuffer = r.held.NewDiskBuffer()
	defer r.forgetKept()
	r.alarm.source, r.queueKeeper = r.held, keep
	keep.consuming.Store(r.held) // from now on, a call on its connection would let deliveries past the window
	defer keep.consuming.Store(nil)
	r.take(f.Prefetched, false)
	r.answered = r.prepareSource(ctx)
	defer r.answered()
	if err := r.subscribe(); err != nil {
		return err
	}
	if f.OnStarted != nil {
		f.OnStarted()
	}
	defer r.alarm.start()()

	err := r.loop(ctx)
	if ctx.Err() == nil || !errors.Is(err, ctx.Err()) {
		return err
	}
	r.awaitFullPrefetch()
	if f.OwnQueue && r.consumer != "" {
		r.ignoreConsumer()
	}
	if err := r.unsubscribe(); err != nil {
		return err
	}
	late, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	r.ending = true
	_ = r.loop(late) // whatever has not arrived stays at the source
	return ctx.Err()
}

// run is the state of one call of Flow.Run. transfer keeps the letters in order and knows which may be acknowledged, held
// is the window that bounds their bytes, and to is the destination. Only the goroutine of Run uses it.
type run struct {
	*Flow
	retries
	transfer          *transfer.Transfer[OutgoingMessage]
	held              *amqpclient.Window
	to                destination
	consumer          string // the consumer's tag; "" if there is no consumer
	prefetch          int
	ackedOrKept       int64 // deliveries that were acknowledged in their turn, or kept
	kept              keptMessages
	reportedKept      keptStatus
	queueKeeper       *queueKeeper
	paused            bool   // Flow.Pause has ended the consumer
	lastRedeliveryTag uint64 // the tag of the last redelivery, until that is acknowledged; see sendAcks
	ending            bool
	recount           <-chan time.Time
	consumerIgnored   bool // the consumer and further deliveries are ignored until the channel closes
	overflowed        bool // the window has discarded deliveries that came after the accepted ones
	alarm             alarmWatch
	answered          func() // ends the run's turn among the starting runs; see prepareSource
	// observed counts the unanswered publishes whose messages the source has already forgotten. confirmedUncounted counts those that are
	// confirmed and not yet added to Progress; it is negative while returned ones lack their confirms. destinationQueueGone is set if the
	// destination queue has to be declared again.
	observed, confirmedUncounted int
	destinationQueueGone         bool
	// awaitingMemorySince is the time since which the next letter has waited for memory, or zero.
	awaitingMemorySince time.Time
	// These describe what has been published on the destination's channel.
	largestBody, largestProperties int
	kinds                          map[[2]string]bool
	storedApart                    bool // the mark of the last letter
}

// open opens the destination, and forgets what was published on the previous channel.
func (r *run) open() error {
	ch, err := r.openDestination()
	if err != nil {
		return err
	}
	r.alarm.watchDestination(ch.Connection())
	r.to, r.destinationBroken, r.largestBody, r.largestProperties, r.kinds = ch, false, 0, 0, map[[2]string]bool{}
	return nil
}

// subscribe starts a consumer whose prefetch is at most the number of messages that are left to take. It cancels the
// previous consumer only afterwards, because an auto-delete queue must never be without one.
func (r *run) subscribe() error {
	left := r.transfer.Remaining()
	if left == 0 || r.overflowed {
		return r.unsubscribe()
	}
	r.prefetch = r.fittingPrefetch()
	if left > 0 {
		r.prefetch = int(min(int64(r.prefetch), left))
	}
	tag := r.Tag
	if r.consumer == tag {
		tag = ""
	}
	r.kept.sinceSubscribe, r.kept.allowedBytes = 0, r.kept.bufferedBytes
	tag, err := r.Source.Consume(r.Queue, tag, r.prefetch, r.consumerArguments())
	if err != nil {
		return fmt.Errorf("consume queue '%s' at the source: %w", r.Queue, err)
	}
	err = r.unsubscribe()
	r.consumer = tag
	return err
}

// awaitFullPrefetch waits until the source has filled the prefetch of a run with a Count, so that no delivery is in flight when the consumer is
// cancelled. A quorum queue of RabbitMQ would requeue such deliveries behind all other messages.
func (r *run) awaitFullPrefetch() {
	timeout := time.After(fullPrefetchTimeout)
	for r.consumer != "" && !r.fromStream() {
		deliveries, cancelled := r.Source.Deliveries()
		r.take(deliveries, true)
		if r.transfer.Remaining() <= 0 || r.transfer.InFlight() >= r.prefetch || cancelled || r.Source.Err() != nil {
			return
		}
		select {
		case <-r.Source.Notifications():
		case <-timeout:
			return
		}
	}
}

// unsubscribe cancels the run's consumer, if it has one.
func (r *run) unsubscribe() error {
	if r.consumer == "" {
		return nil
	}
	err := r.Source.Cancel(r.consumer)
	r.consumer = ""
	return closed("source", err)
}

// closed wraps an error of the source's or the destination's channel. It returns nil for nil.
func closed(end string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the %s closed the channel: %w", end, err)
}

// loop alternates between advance and waiting, for news or for the retry of a refused message. It returns nil when the
// consumer is gone, nothing is under way, and no kept message waits for a route.
func (r *run) loop(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := r.advance(); err != nil {
			return err
		}
		var err error
		switch {
		case r.consumer == "" && r.transfer.InFlight() == 0 && !r.waitsForKeptMessages():
			r.awaitObserved(ctx)
			if r.held.Overflowed() { // a later acknowledgement on the channel would include the discarded deliveries
				return errOverflow
			}
			return nil
		case r.refusal == nil || r.transfer.Unanswered() > 0:
			err = r.await(ctx)
		case r.ending:
			return r.refusal
		default:
			err = r.retry(ctx)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// advance does all that needs no waiting: it reads verdicts, takes new deliveries, adjusts the consumer, acknowledges and
// publishes. It returns an error if the run cannot go on.
func (r *run) advance() error {
	before := r.transfer.Unanswered() + r.observed
	r.readVerdicts()
	r.readObservedAnswers()
	if r.destinationQueueGone && r.observed == 0 {
		return errUnroutable
	}
	if left := r.transfer.Unanswered() + r.observed; left < before || left == 0 {
		r.alarm.answered(left > 0)
	}
	r.overflowed = r.held.Overflowed()
	var deliveries []amqpclient.Delivery
	var cancelled bool
	if !r.fromStream() || !r.keptLimitReached() { // kept messages use up the prefetch of a queue, but not that of a stream
		deliveries, cancelled = r.Source.Deliveries()
	}
	r.take(deliveries, true)
	adjust := r.raisePrefetch
	if r.transfer.Remaining() == 0 || r.overflowed {
		adjust = r.unsubscribe
	}
	if err := adjust(); err != nil {
		return err
	}
	if err := r.acknowledge(); err != nil {
		return err
	}
	// A refused message is retried until it arrives, even if the source has timed out, because the next run would only be refused again.
	if err := r.Source.Err(); err != nil && r.failures == 0 && r.refusal == nil {
		return closed("source", err)
	}
	_, unsent := r.transfer.Peek()
	onlyCopy := unsent && r.fromStream() && r.Mode == transfer.OnConfirm // the run may hold the only copy if the stream was deleted
	if cancelled && !onlyCopy && r.failures == 0 && r.refusal == nil && r.transfer.Unanswered() == 0 {
		return errCancelled
	}
	if err := r.to.Err(); err != nil && !r.destinationBroken && (r.Mode != transfer.OnConfirm || r.transfer.InFlight()+r.kept.count == 0) {
		return closed("destination", err)
	}
	if r.alarm.ended() && r.failures == 0 {
		r.OnRefused(nil)
	}
	if r.needsNewConsumer() {
		if err := r.subscribe(); err != nil {
			return err
		}
	}
	if err := r.republishKept(); err != nil {
		return err
	}
	if err := r.publish(); err != nil {
		return err
	}
	return r.acknowledge()
}

// take turns deliveries into letters and adds them to the transfer. held says that the window has counted them, which it
// has not for Flow.Prefetched.
func (r *run) take(deliveries []amqpclient.Delivery, held bool) {
	if r.consumerIgnored {
		return
	}
	for i := range deliveries {
		d := &deliveries[i]
		r.Sizes.note(int64(len(d.Properties) + d.BodySize()))
		// A source that is not a Warren gets single acknowledgements up to its last redelivery; see sendAcks.
		if d.Redelivered && !amqpclient.SupportsResends(r.Source.Connection().ServerProperties) {
			r.lastRedeliveryTag = d.Tag
		}
		l := OutgoingMessage{Err: d.Unreadable}
		if l.Err == nil {
			l = r.Address(d)
		}
		// Warren would close the whole connection, and the sources of all its runs would count their messages as returned.
		if l.Err == nil && !utf8.ValidString(l.RoutingKey) && amqpclient.SupportsResends(r.to.Connection().ServerProperties) {
			l.Err = errKeyNotUTF8
		}
		if held {
			l.size, l.Spooled = d.Size(), d.Spooled
			r.answered()
		}
		if l.Drop {
			r.transfer.Skip(d.Tag)
			r.release(l)
		} else {
			r.transfer.Take(d.Tag, l)
		}
	}
}

// await waits for news from either end. If none comes, it ends an idle run, or replaces the consumer so that withheld
// acknowledgements can be sent. It also obeys Flow.Pause and Flow.Recount.
func (r *run) await(ctx context.Context) error {
	var quiet <-chan time.Time
	pause, then := r.Pause, r.unsubscribe
	var turn <-chan time.Time
	if !r.awaitingMemorySince.IsZero() {
		turn = time.After(amqpclient.WindowPollInterval)
	}
	switch {
	case r.consumer == "":
		if !r.waitsForKeptMessages() {
			pause = nil
		} else if r.transfer.InFlight() == 0 {
			r.queueKeeper.consuming.Store(nil) // the queue must not expire with the kept messages
		}
	case r.transfer.Unanswered() > 0 || turn != nil:
	case r.Idle > 0 && r.kept.count == 0 && (r.Drained == nil || !r.transfer.Acknowledgeable()):
		quiet, then = time.After(r.Idle), r.endIfEmpty
	case r.transfer.Acknowledgeable():
		quiet, then = time.After(ackDelay), r.subscribe
	}
	select {
	case <-r.Source.Notifications():
	case <-r.to.Notifications():
	case <-turn:
	case <-r.roundDue():
	case <-quiet:
		return then()
	case <-r.recount:
		return r.endIfCaughtUp()
	case <-pause:
		r.paused = true
		return r.unsubscribe()
	case <-ctx.Done():
	}
	return nil
}

// endIfEmpty cancels the consumer of an idle run, unless the source is only slow. A slow source would take back what it is
// about to deliver, and count that against its delivery limit.
func (r *run) endIfEmpty() error {
	if r.Drained != nil {
		if drained, err := r.Drained(); !drained {
			return err
		}
		return r.unsubscribe()
	}
	q, err := r.inspectSource()
	onlySlow := q.Messages > 0 && q.Consumers == 1
	if err != nil || onlySlow {
		return closed("source", err)
	}
	return r.unsubscribe()
}

// endIfCaughtUp stops consuming if the source queue has no ready messages. It asks the source only while the run has room
// for more deliveries.
func (r *run) endIfCaughtUp() error {
	if r.consumer == "" || r.transfer.InFlight() >= r.prefetch || r.held.IsCongested() {
		return nil
	}
	q, err := r.inspectSource()
	switch {
	case err != nil || q.Messages > 0 || q.Consumers == 0: // RabbitMQ reports no messages and no consumers while a leader is slow
		return closed("source", err)
	case !r.CancelReorders:
		return r.unsubscribe()
	}
	r.ignoreConsumer()
	return nil
}

// ignoreConsumer takes the deliveries that have arrived, and then ignores the consumer. Closing the channel ends it and returns any further
// deliveries.
func (r *run) ignoreConsumer() {
	deliveries, _ := r.Source.Deliveries() // a cancel by the source ends the run no sooner
	r.take(deliveries, true)
	r.consumer, r.consumerIgnored = "", true
}

// publish sends the waiting letters in order, until one has to wait: for earlier confirms, for credit, for memory, or for
// the retry after a refusal.
func (r *run) publish() error {
	queueFound := false
	for r.refusal == nil && r.observed < maxObserved && !r.destinationQueueGone {
		l, ok := r.transfer.Peek()
		// A letter waits for the earlier confirms if it may close the channel, or if the destination stores it apart from the earlier
		// letters.
		awaitsConfirms := ok && (r.mayCloseChannel(l) || l.StoredSeparately != r.storedApart) && r.transfer.Unanswered() > 0
		if !ok || awaitsConfirms {
			return nil
		}
		if !r.hasCredit() || !r.hasMemory(l) {
			return nil
		}
		if !queueFound && r.hidesMissingQueue(l) {
			queueFound = r.destinationQueueExists()
			if !queueFound {
				r.held.TakeBack(l.Spooled)
				return nil
			}
		}
		if _, ok = r.transfer.Next(); !ok {
			r.held.TakeBack(l.Spooled)
			return nil
		}
		err := r.send(&l)
		switch {
		case err == nil && r.Mode != transfer.OnConfirm:
			r.observed++
			r.release(l)
		case err == nil:
		case errors.Is(err, amqpclient.ErrSpool):
			return err
		case r.Mode != transfer.OnConfirm && errors.Is(err, field.ErrUnsendable):
			return r.stuck(l, err)
		case r.Mode != transfer.OnConfirm:
			return closed("destination", err)
		default:
			r.unsent(err)
		}
	}
	return nil
}

// hidesMissingQueue reports whether the destination may confirm a letter although its queue is gone, because the header
// CC routes it to another one.
func (r *run) hidesMissingQueue(l OutgoingMessage) bool {
	if r.Depth == nil || r.Mode != transfer.OnConfirm || l.Err != nil {
		return false
	}
	_, copied := property.Edit(l.Properties).Header("CC")
	return copied
}

// destinationQueueExists reports whether the destination queue may still exist. If it is gone and all publishes have their answers,
// destinationQueueExists marks the destination as broken, so that the retry opens it again.
func (r *run) destinationQueueExists() bool {
	if _, err := r.Depth(); !amqpclient.HasReplyCode(err, door.NotFound) {
		return true // the publish will report any other failure
	}
	if r.transfer.Unanswered() == 0 {
		r.refusal, r.destinationBroken = errUnroutable, true
	}
	return false
}

// mayCloseChannel reports whether a letter is larger than, or of another kind than, those published before, so that the destination might close the
// channel because of it. Such a letter waits for the earlier confirms, which would be lost with the channel and cause duplicates.
func (r *run) mayCloseChannel(l OutgoingMessage) bool {
	return l.Err != nil || l.BodySize() > r.largestBody || len(l.Properties) > r.largestProperties ||
		len(r.kinds) < maxPublishedKinds && !r.kinds[exchangeAndUser(l)]
}

// exchangeAndUser returns a letter's exchange and user_id. A broker may close the channel for either of them.
func exchangeAndUser(l OutgoingMessage) [2]string {
	return [2]string{l.Exchange, property.Edit(l.Properties).Text(property.UserID)}
}

// send publishes one letter, and records its size and kind for mayCloseChannel.
func (r *run) send(l *OutgoingMessage) error {
	if l.Err != nil {
		return fmt.Errorf("%w: %w", field.ErrUnsendable, l.Err)
	}
	if ch, ok := r.to.(*amqpclient.Channel); ok && r.Prepare != nil {
		if err := r.Prepare(ch, l); err != nil {
			return err
		}
	}
	r.alarm.published()
	if err := r.to.Publish(l.Content, r.mandatory(l)); err != nil {
		return err
	}
	r.largestBody, r.largestProperties = max(r.largestBody, l.BodySize()), max(r.largestProperties, len(l.Properties))
	r.storedApart = l.StoredSeparately
	if len(r.kinds) < maxPublishedKinds {
		r.kinds[exchangeAndUser(*l)] = true
	}
	return nil
}
