// Package codec has the frames and methods of AMQP 0-9-1, for its server and its client. spec.txt is the table of
// classes, methods and fields, from which go generate makes spec_gen.go.
package codec

//go:generate go run ../internal/gen spec.txt spec_gen.go
