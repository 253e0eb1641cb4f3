package info

import "warren/metadata/base/clock"

// This file describes the ongoing problems that a queue's master reports in Figures. The commands why and doctor explain them to operators.

// Run is a series of similar failures that affected a number of a queue's messages. First and Last say how many milliseconds ago the first
// and the last one happened.
type Run struct {
	Messages int64 `msgpack:"n"`
	First    int64 `msgpack:"f"`
	Last     int64 `msgpack:"l"`
}

// Rejections describes a period in which consumers have rejected nearly all messages. Acknowledged counts the few that succeeded.
type Rejections struct {
	Run `msgpack:"r"`
	// Since is the time of the first rejection.
	Since        clock.Real `msgpack:"s"`
	Acknowledged int64      `msgpack:"a"`
	// Discarded counts the rejected messages that were dropped because the queue had no dead letter exchange.
	Discarded int64 `msgpack:"d"`
	// Unanswered means that no consumer has rejected a message: all the messages came back without an answer, as when their consumers
	// crash.
	Unanswered bool `msgpack:"u,omitempty"`
}

// DroppedLetters describes a series of dead letters that reached no queue. Cause, Exchange and Key belong to the last one.
type DroppedLetters struct {
	Run      `msgpack:"r"`
	Cause    string `msgpack:"c"`
	Exchange string `msgpack:"x"`
	Key      string `msgpack:"k"`
}

// The values of DroppedLetters.Cause.
const (
	LetterNoExchange = "exchange_missing"
	LetterUnroutable = "unroutable"
	LetterRefused    = "refused"
	LetterCycle      = "cycle"
	LetterMalformed  = "malformed"
)

// Overflow says what a full queue does. If Refuses is set, it refuses publishes. Otherwise it drops its oldest messages, and dead-letters
// them if Lettered is set.
type Overflow struct {
	Refuses  bool `msgpack:"r"`
	Lettered bool `msgpack:"l"`
}

// FailureRates are a queue's recent rates of failed messages, per second.
type FailureRates struct {
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	// Rejected is the rate of messages that clients have rejected or nacked, with or without requeueing.
	Rejected float64 `json:"rejected" msgpack:"r"`
	// Dropped is the rate of the messages that Discards.Destroyed counts.
	Dropped float64 `json:"dropped" msgpack:"d"`
}
