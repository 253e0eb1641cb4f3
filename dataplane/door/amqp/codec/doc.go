// Package codec encodes and decodes the frames and methods of AMQP 0-9-1, for Warren's server and for its client.
//
// A [FrameReader] cuts a stream into frames, and never allocates more than the frame limit. A [Method] is one request or reply, and
// a [Packet] is a frame with its payload. spec.txt is the table of classes, methods and fields, from which go generate makes
// spec_gen.go.
package codec

//go:generate go run ../internal/gen spec.txt spec_gen.go
