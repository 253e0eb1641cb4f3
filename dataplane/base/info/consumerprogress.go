package info

import "warren/metadata/base/clock"

// ConsumerProgress describes the progress of a queue's consumers, as the master measures it. The tools use it to explain a backlog. Times are in
// milliseconds. A client finishes a message when it settles the message for good.
type ConsumerProgress struct {
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	// Now is the cluster's time. Dry is when the queue last had no ready message, or 0 if that never happened.
	Now clock.Even `msgpack:"n"`
	Dry clock.Even `msgpack:"d"`
	// These cover the last Period. Change is the growth of the queue in messages, and Finished counts the messages that clients have
	// finished. Repeats counts requeues of messages that had been delivered before and do not wait for a retry.
	Period   int64 `msgpack:"p"`
	Change   int64 `msgpack:"c"`
	Finished int64 `msgpack:"f"`
	Repeats  int64 `msgpack:"r"`
	// Usual and Longest are the typical and the longest time that clients took to finish a message, or 0 if none was finished.
	Usual   int64 `msgpack:"u"`
	Longest int64 `msgpack:"l"`
	// Consumed is set if the queue has had regular consumers, not only a brief visitor.
	Consumed bool `msgpack:"h"`
	// Attended is when the queue last had a consumer, a client last finished a message, or this master started. Expired counts the messages
	// that have expired since then.
	Attended clock.Even `msgpack:"t"`
	Expired  int64      `msgpack:"z"`
	// Expiring is set if the oldest message will expire into a dead letter exchange. Death is the reason why that message was dead-lettered
	// to this queue; it is empty if the message has been in this queue before.
	Expiring bool   `msgpack:"e"`
	Death    string `msgpack:"x"`
	// Quiet lists the consumers that have held messages for longest without settling one, the longest first.
	Quiet []UnackedConsumer `msgpack:"q"`
	// Fullest is the consumer with the most unacknowledged messages, if any has more than one.
	Fullest *UnackedConsumer `msgpack:"m"`
	// Poison counts the requeues of the oldest requeued message, as long as that message is in the queue. A high count points to a poison
	// message, one that no consumer can process.
	Poison RequeueStats `msgpack:"o"`
	// PoisonEpoch and PoisonSeq identify that message by its epoch and its position in the queue. They are 0 if the message is not known.
	PoisonEpoch uint64 `msgpack:"oe"`
	PoisonSeq   uint64 `msgpack:"os"`
	// Retries counts the repeated requeues after which a message had to wait for a retry, since a client last finished a message or the
	// queue was empty.
	Retries RequeueStats `msgpack:"y"`
	// Blocked is the reason why the publishers of the virtual host have been blocked since BlockedSince, or "" if they are not.
	Blocked      string     `msgpack:"b"`
	BlockedSince clock.Even `msgpack:"s"`
}

// RequeueStats counts how many Times messages were requeued between First and Last. Abandoned is set if the last delivery came back without an
// answer from the client.
type RequeueStats struct {
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	Times     int64      `msgpack:"t"`
	First     clock.Even `msgpack:"f"`
	Last      clock.Even `msgpack:"l"`
	Abandoned bool       `msgpack:"a"`
}

// IsStable reports whether the description stays the same, apart from Now, while the queue is idle. w may be nil.
func (w *ConsumerProgress) IsStable() bool {
	return w == nil || w.Change == 0 && w.Finished == 0 && w.Repeats == 0
}

// IsDelayQueue reports whether a queue without consumers is a delay queue, which is meant to keep its messages until they expire.
func (w *ConsumerProgress) IsDelayQueue() bool { return w.Expiring && !w.Consumed }

// IsParkingQueue reports whether a queue without consumers is a parking queue, which is meant to keep dead letters. A queue that has had
// consumers and receives expired messages is no parking queue, but a work queue behind a delay queue.
func (w *ConsumerProgress) IsParkingQueue() bool {
	return w.Death != "" && (w.Death != "expired" || !w.Consumed)
}

// MaxAssumedInProgress is the largest number of unacknowledged messages that a consumer is assumed to process at once. Further messages are assumed to
// wait in the client's buffer.
const MaxAssumedInProgress = 10

// MaxStalledConsumers is the maximum length of ConsumerProgress.Quiet.
const MaxStalledConsumers = 8

// UnackedConsumer describes a consumer with unacknowledged Messages. It has settled none since the time Since.
type UnackedConsumer struct {
	Channel  PID        `msgpack:"c"`
	Tag      string     `msgpack:"t"`
	Messages int64      `msgpack:"m"`
	Since    clock.Even `msgpack:"s"`
	// Earlier is set if the consumer has settled nothing since before this master started.
	Earlier bool `msgpack:"e"`
	// Reached is the delivery time of the messages that the consumer is now working on.
	Reached  clock.Even `msgpack:"r"`
	Prefetch uint32     `msgpack:"p"`
}

// UnackedStats describes the unacknowledged deliveries of one consumer.
type UnackedStats struct {
	Consumer ConsumerID `msgpack:"c"`
	Messages int64      `msgpack:"m"`
	// Age is the number of seconds since the oldest of them was delivered. AgeAtLeast means that Age is only a lower bound, because the
	// delivery happened before the measurement began.
	Age        int64   `msgpack:"a"`
	AgeAtLeast bool    `msgpack:"l"`
	AckRate    float64 `msgpack:"r"`
}
