package info

// Work is how a queue's consumers get on, as its present master has seen it. Times are milliseconds.
type Work struct {
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	// Now is the cluster's time, and Dry when no message was ready last; 0: never.
	Now int64 `msgpack:"n"`
	Dry int64 `msgpack:"d"`
	// In the last Period the queue has grown by Change messages. Clients have Finished some, and have given back
	// Repeats, which had been delivered before and do not wait for a retry.
	Period   int64 `msgpack:"p"`
	Change   int64 `msgpack:"c"`
	Finished int64 `msgpack:"f"`
	Repeats  int64 `msgpack:"r"`
	// Usual and Longest are how long clients have held the messages that they finished; 0: there were none.
	Usual   int64 `msgpack:"u"`
	Longest int64 `msgpack:"l"`
	// Consumed: the queue has had a consumer.
	Consumed bool `msgpack:"h"`
	// Expiring: the oldest message will expire into a dead letter exchange. Death is why it was dead-lettered to this
	// queue, unless it has been here before.
	Expiring bool   `msgpack:"e"`
	Death    string `msgpack:"x"`
	// Quiet are the consumers that have held messages for longest without settling one, in that order.
	Quiet []QuietConsumer `msgpack:"q"`
}

// Still reports whether time alone changes nothing but Now. w may be nil.
func (w *Work) Still() bool { return w == nil || w.Change == 0 && w.Finished == 0 && w.Repeats == 0 }

// MostQuiet bounds Work.Quiet.
const MostQuiet = 8

// QuietConsumer holds Messages, and has settled none Since.
type QuietConsumer struct {
	Channel  PID    `msgpack:"c"`
	Tag      string `msgpack:"t"`
	Messages int64  `msgpack:"m"`
	Since    int64  `msgpack:"s"`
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
