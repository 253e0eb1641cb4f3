package door

import (
	"errors"
	"time"

	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
)

// CheckedProperties are the properties of a message that the broker checks. A nil slice is a property that the message lacks.
type CheckedProperties struct{ UserID, Expiration []byte }

// AcceptedMessage is a message that has passed the checks of Accept.
type AcceptedMessage struct {
	publish Publish
	ttl     int64 // milliseconds from Channel.Publish on, or noTTL
	// impersonates is set if the message names another user as its sender. The permission for that may be revoked before a transaction commits.
	impersonates bool
}

// noTTL is the time to live of a message whose publisher set no expiration.
const noTTL = int64(-1)

// CheckSize refuses a body that is too large. A protocol that learns the size first need not read the body.
func (c *Client) CheckSize(size uint64) error {
	if limit := uint64(c.door.cfg.MaxMessageSize); size > limit {
		return Errorf(PreconditionFailed, "message size %d is larger than configured max size %d", size, limit)
	}
	return nil
}

// Accept checks a message before it is published or joins a transaction, and stamps it. It refuses a message that is too large,
// that names another user without the right to do so, or that has a malformed expiration.
func (ch *Channel) Accept(p Publish, claims CheckedProperties) (AcceptedMessage, error) {
	if err := ch.client.CheckSize(uint64(len(p.Message.Body))); err != nil {
		return AcceptedMessage{}, err
	}
	ttl, err := ch.checkClaims(claims)
	if err == nil {
		p.Message.Properties = ch.ApplyStamps(p.Message.Properties)
		return AcceptedMessage{p, ttl, claims.UserID != nil && string(claims.UserID) != ch.client.Info.User.Name}, nil
	}
	// RabbitMQ reports a missing exchange or permission before any other error.
	if first := (*Error)(nil); errors.As(ch.backend.Check(p), &first) && first.Code != PreconditionFailed {
		return AcceptedMessage{}, first
	}
	return AcceptedMessage{}, err
}

// ApplyStamps returns the properties with the additions of Config.Stamp, as Accept does. A message that an adoption moves from another cluster
// keeps its original stamps.
func (ch *Channel) ApplyStamps(properties []byte) []byte {
	if cfg := &ch.client.door.cfg; cfg.Stamp != nil && !ch.client.Info.IsMover() {
		return cfg.Stamp(properties, clock.Read(cfg.Clock).Real)
	}
	return properties
}

// checkClaims checks the user_id against the connection's user, and returns the expiration in milliseconds, or noTTL.
func (ch *Channel) checkClaims(c CheckedProperties) (ttl int64, err error) {
	user := &ch.client.Info.User
	if c.UserID != nil && string(c.UserID) != user.Name && !user.MayImpersonate() {
		return 0, Errorf(PreconditionFailed, "user_id property set to '%s' but authenticated user was '%s'", c.UserID, user.Name)
	}
	if c.Expiration == nil {
		return noTTL, nil
	}
	if ttl, err = ParseExpiration(c.Expiration); err != nil {
		return 0, Errorf(PreconditionFailed, "invalid expiration '%s': %v", c.Expiration, err)
	}
	return ttl, nil
}

// Publish starts the message's time to live, and calls ChannelBackend.Publish with seq as Publish.Seq. The protocol must enforce
// Config.MaxUnconfirmed.
func (ch *Channel) Publish(a *AcceptedMessage, seq uint64) (wait <-chan struct{}, err error) {
	if user := &ch.client.Info.User; a.impersonates && !user.MayImpersonate() {
		return nil, Errorf(PreconditionFailed, "user_id property names another user, and '%s' has lost the tag impersonator", user.Name)
	}
	a.publish.Seq = seq
	if a.ttl != noTTL {
		a.publish.Message.Expiry = ch.client.door.cfg.Clock.Time().Add(a.ttl)
	}
	return ch.backend.Publish(a.publish)
}

// Message is the message as it was published, or will be.
func (a *AcceptedMessage) Message() message.Message { return a.publish.Message }

// maxTxEntries and maxTxBytes limit the total size of a channel's open transactions.
const (
	maxTxEntries = 65536
	maxTxBytes   = 128 << 20
)

// TxSize is the total size of a channel's open transactions.
type TxSize struct{ Entries, Bytes int64 }

// Add counts one more entry of a transaction, and refuses it beyond the limits.
func (u *TxSize) Add(bytes int) error {
	u.Entries++
	u.Bytes += int64(bytes)
	if u.Entries > maxTxEntries || u.Bytes > maxTxBytes {
		return Errorf(PreconditionFailed, "the transaction holds more than %d messages or %d bytes; commit more often",
			maxTxEntries, maxTxBytes)
	}
	return nil
}

// Size returns the bytes of the body and the properties, which TxSize counts.
func (a *AcceptedMessage) Size() int {
	return len(a.publish.Message.Body) + len(a.publish.Message.Properties)
}

// Check returns the error that Publish would return now. It is called when a message is added to a transaction.
func (ch *Channel) Check(a *AcceptedMessage) error { return ch.backend.Check(a.publish) }

// MaxExpiration is the limit of an expiration in milliseconds, for protocols that can express longer times.
const MaxExpiration = property.MaxExpiration

// ParseExpiration reads the expiration of a publish. The error is RabbitMQ's text.
func ParseExpiration(b []byte) (ms int64, err error) { return property.ParseExpiration(b) }

// ExtraKeys returns the routing keys in the CC and BCC headers, like property.ExtraKeys, but reports a wrong header type as an error for
// the publisher.
func ExtraKeys(properties []byte) (cc, bcc []string, err error) {
	cc, bcc, err = property.ExtraKeys(properties)
	if errors.Is(err, property.ErrHeaderType) {
		err = Errorf(PreconditionFailed, "%v", err)
	}
	return cc, bcc, err
}

// Retrier is a ChannelBackend that can repeat a publish which a queue has refused.
type Retrier interface {
	// RetryRefusals makes the backend retry each later publish on the queues that refuse it, for at most the given time. Only then is the
	// refusal reported.
	RetryRefusals(time.Duration)
}

// RetryRefusals is Retrier.RetryRefusals, for a protocol that cannot report a refusal to its client. Call it before the first publish.
func (ch *Channel) RetryRefusals(patience time.Duration) {
	if backend, ok := ch.backend.(Retrier); ok {
		backend.RetryRefusals(patience)
	}
}
