package info

import "warren/metadata/base/clock"

// Run is something that has happened to so many Messages of a queue. First and Last say how many milliseconds ago.
type Run struct {
	Messages int64 `msgpack:"n"`
	First    int64 `msgpack:"f"`
	Last     int64 `msgpack:"l"`
}

// Rejections are the messages that consumers have rejected, while they Acknowledged next to none.
type Rejections struct {
	Run `msgpack:"r"`
	// Since is the instant of First.
	Since        clock.Real `msgpack:"s"`
	Acknowledged int64      `msgpack:"a"`
	// Discarded counts those that ended while the queue had no dead letter exchange.
	Discarded int64 `msgpack:"d"`
}

// DroppedLetters are dead letters that have reached no queue. Cause, Exchange and Key are those of the last one.
type DroppedLetters struct {
	Run      `msgpack:"r"`
	Cause    string `msgpack:"c"`
	Exchange string `msgpack:"x"`
	Key      string `msgpack:"k"`
}

// Causes of DroppedLetters.
const (
	LetterNoExchange = "exchange_missing"
	LetterUnroutable = "unroutable"
	LetterRefused    = "refused"
	LetterCycle      = "cycle"
	LetterMalformed  = "malformed"
)

// Overflow is what a full queue does. It Refuses publishes, or else drops its oldest messages. Lettered: they become
// dead letters.
type Overflow struct {
	Refuses  bool `msgpack:"r"`
	Lettered bool `msgpack:"l"`
}

// FailureRates are how many messages a second have recently failed in a queue.
type FailureRates struct {
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	// Rejected counts what clients have rejected or nacked, with or without requeueing.
	Rejected float64 `json:"rejected" msgpack:"r"`
	// Dropped counts what Discards.Destroyed does.
	Dropped float64 `json:"dropped" msgpack:"d"`
}
