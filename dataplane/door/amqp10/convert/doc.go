// Package convert turns a message of AMQP 1.0 into a stored one, and back.
//
// The stored message is what a consumer of AMQP 0-9-1 gets, by RabbitMQ's rules of conversion. Its headers also keep
// the original sections and a format tag; see [property.FormatTag]. So queues, backups and shovels carry it like any
// other, and a receiver of AMQP 1.0 gets the bare message byte for byte.
//
// The sections are kept in the headers x-amqp-1.0-…, which RabbitMQ 3.13 writes and RabbitMQ 4 reads. The tag is the header x-warren-amqp10, and
// begins with a version byte. If the body has several data sections, or one that Warren would encode differently, the bytes that precede each
// section's content follow. The price of this form is that the properties are stored twice.
//
// Any publisher could forge these headers. So a delivery uses only sections that are well-formed, and only the user-id that the door has checked.
package convert

import "warren/dataplane/message/amqp10text"

// Options correspond to the configuration keys amqp1_0.convert_… of RabbitMQ 3.13. The zero value converts as RabbitMQ 4 does.
type Options struct {
	// NoHeaders keeps application properties from becoming headers, and NoApplicationProperties the reverse.
	NoHeaders, NoApplicationProperties bool
	// ShowSections lets clients of other protocols see the headers that keep the sections.
	ShowSections bool
	// KeyAsSubject gives a message of another protocol its routing key as its subject.
	KeyAsSubject bool
	// PlainReplyTo leaves such a message's reply_to unchanged. It is for sending to another broker, which may not understand Warren's queue
	// addresses.
	PlainReplyTo bool
	// TopicExchange is the exchange of MQTT, through which replies reach MQTT clients.
	TopicExchange string
}

const encodedBody = amqp10text.EncodedBody
