package info

import "warren/metadata/base/clock"

// Work is how a queue's consumers get on, as its master knows it. Times are milliseconds.
type Work struct {
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	// Now is the cluster's time, and Dry when no message was ready last; 0: never.
	Now clock.Even `msgpack:"n"`
	Dry clock.Even `msgpack:"d"`
	// In the last Period the queue has grown by Change messages. Clients have Finished some, and have given back
	// Repeats, which had been delivered before and do not wait for a retry.
	Period   int64 `msgpack:"p"`
	Change   int64 `msgpack:"c"`
	Finished int64 `msgpack:"f"`
	Repeats  int64 `msgpack:"r"`
	// Usual and Longest are how long clients have taken for the messages that they finished; 0: there were none.
	Usual   int64 `msgpack:"u"`
	Longest int64 `msgpack:"l"`
	// Consumed: the queue has had consumers of its own, and not just a short visit.
	Consumed bool `msgpack:"h"`
	// Attended is when the queue last had a consumer, a client finished a message, or this master began. Expired
	// messages have been given up since.
	Attended clock.Even `msgpack:"t"`
	Expired  int64      `msgpack:"z"`
	// Expiring: the oldest message will expire into a dead letter exchange. Death is why it was dead-lettered to this
	// queue, unless it has been here before.
	Expiring bool   `msgpack:"e"`
	Death    string `msgpack:"x"`
	// Quiet are the consumers that have held messages for longest without settling one, in that order.
	Quiet []Holder `msgpack:"q"`
	// Fullest is the consumer that holds most, if one holds several.
	Fullest *Holder `msgpack:"m"`
	// Poison is the first of the messages that were given back, while the queue has it.
	Poison Returns `msgpack:"o"`
	// Retries counts the messages that were given back once more and had to wait for a retry, since a client last
	// finished one or the queue was empty.
	Retries Returns `msgpack:"y"`
	// Blocked is why the publishers of the virtual host have been waiting since BlockedSince; "": they are not.
	Blocked      string     `msgpack:"b"`
	BlockedSince clock.Even `msgpack:"s"`
}

// Returns says how many Times messages were given back, from First to Last. Abandoned: one was not answered the last time.
type Returns struct {
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	Times     int64      `msgpack:"t"`
	First     clock.Even `msgpack:"f"`
	Last      clock.Even `msgpack:"l"`
	Abandoned bool       `msgpack:"a"`
}

// Still reports whether time alone changes nothing but Now. w may be nil.
func (w *Work) Still() bool { return w == nil || w.Change == 0 && w.Finished == 0 && w.Repeats == 0 }

// Delays reports whether a queue without consumers is meant to keep its messages until they expire.
func (w *Work) Delays() bool { return w.Expiring && !w.Consumed }

// Parks reports whether a queue without consumers is meant to keep dead letters. One that has had consumers, and gets
// expired messages, is fed by a delay queue.
func (w *Work) Parks() bool { return w.Death != "" && (w.Death != "expired" || !w.Consumed) }

// Hoard is how many messages a consumer may hold, and yet be taken to work at all of them. Further ones wait there.
const Hoard = 10

// MostQuiet bounds Work.Quiet.
const MostQuiet = 8

// Holder is a consumer that holds Messages, and has settled none Since.
type Holder struct {
	Channel  PID        `msgpack:"c"`
	Tag      string     `msgpack:"t"`
	Messages int64      `msgpack:"m"`
	Since    clock.Even `msgpack:"s"`
	// Earlier: it has been quiet since before this master began.
	Earlier bool `msgpack:"e"`
	// Reached is when the messages were delivered at which it is working.
	Reached  clock.Even `msgpack:"r"`
	Prefetch uint32     `msgpack:"p"`
}

// Holding is what a consumer has not acknowledged.
type Holding struct {
	Consumer ConsumerID `msgpack:"c"`
	Messages int64      `msgpack:"m"`
	// Age is the seconds since the first of them was delivered. AgeAtLeast: that was before the count began.
	Age        int64   `msgpack:"a"`
	AgeAtLeast bool    `msgpack:"l"`
	AckRate    float64 `msgpack:"r"`
}
