package adopt

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/dataplane/stream"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file decides how a moved message is published at the destination. Publishing it to its original exchange could put it into other
// queues a second time, so it must reach only the queue that it came from, and still keep its routing key. Warren routes a mover's messages
// in that way itself. RabbitMQ does not, so the way back goes through inlets.

const (
	// inletPrefix begins the name of each inlet. An inlet is a fanout exchange that the mover declares in the old (RabbitMQ) cluster, so
	// that a message which moves back there reaches exactly one queue and keeps its routing key.
	inletPrefix = "warren.adopt."
	// originalExchange is the header that preserves the exchange of a message that is published through an inlet.
	originalExchange = "x-original-exchange"
	// sharedStoreSize is RabbitMQ's default for queue_index_embed_msgs_below: from this size on, properties included, a classic queue keeps a
	// message in the store of its virtual host instead of its own files.
	sharedStoreSize = 4096
)

// moverSuffix matches what follows inletPrefix in the name of an inlet or a probe (an exchange that identifies a cluster).
var moverSuffix = regexp.MustCompile(`^([0-9a-f]{24}(\.federated)?|probe\.[A-Z2-7]{26,})$`)

// isMoverExchange reports whether an exchange is an inlet or a probe that a mover has declared. The prefix alone does not tell,
// since an application may use it too.
func isMoverExchange(exchange string) bool {
	suffix, has := strings.CutPrefix(exchange, inletPrefix)
	return has && moverSuffix.MatchString(suffix)
}

// addresser chooses the exchange and the properties with which the messages of one queue are published in the other cluster (adoption.md,
// Moving messages).
type addresser struct {
	*messageMover
	queue      queue
	hashes     map[string]string // the hash exchange that led a message to the queue, by the exchange that it was published to
	via        string            // the hash exchange that the channel to Warren has declared last
	timeToLive int64             // the queue's time to live for messages, in milliseconds
	inlets     map[string]bool   // by name: whether the inlet is known to exist in the old cluster
}

// addresser prepares the addressing of one queue's messages.
func (c *messageMover) addresser(name string) *addresser {
	hashes, _ := c.shards.hashesOf(name)
	a := &addresser{messageMover: c, queue: c.ledger.tally(name).queue, hashes: hashes, inlets: map[string]bool{}, timeToLive: unlimitedTTL}
	if ttl, limited := a.queue.limit("message-ttl"); limited {
		a.timeToLive = int64(ttl)
	}
	return a
}

// noteExpiry records in the ledger when a message that is about to be published can expire, so that a later count does not report it as
// lost. expiration is the message's property, and may be empty.
func (a *addresser) noteExpiry(expiration string) {
	timeToLive := a.timeToLive
	if expiration != "" {
		if own, err := strconv.ParseInt(expiration, 10, 64); err == nil {
			timeToLive = min(timeToLive, own)
		}
	}
	if timeToLive < unlimitedTTL {
		a.ledger.update(a.queue.Name, func(t *tally) { t.expiries = t.expiries.with(time.Duration(timeToLive) * time.Millisecond) })
	}
}

// open returns a channel for the queue's messages. The declaration also tells Warren which queue they are for.
func (a *addresser) open() (*amqpclient.Channel, error) {
	l := queueInspector{conn: a.to}
	_, err := l.inspect(a.queue.Name)
	if amqpclient.IsNotFound(err) && a.queue.hasReservedName() && !a.to.URI.IsLocal {
		return nil, fmt.Errorf("RabbitMQ cannot declare queues whose names begin with 'amq.'; %s: %w", cureForReserved, err)
	}
	if amqpclient.HasReplyCode(err, door.NotFound) {
		return nil, fmt.Errorf("the cluster to which it moves has no such queue; declare it there, or start its node: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("find it in the other cluster: %w", err)
	}
	for name := range a.inlets { // a node failure in the old cluster may have deleted the inlets
		a.inlets[name] = false
	}
	a.via = ""
	return l.ch, nil
}

// close deletes the inlets that were declared in the old cluster.
func (a *addresser) close() {
	for _, name := range slices.Sorted(maps.Keys(a.inlets)) {
		// if this fails, the next attempt deletes the inlet
		_ = a.to.Do(func(ch *amqpclient.Channel) error { return ch.ExchangeDelete(door.ExchangeDelete{Name: name}) })
	}
}

// address turns a delivery into the message that is published in the other cluster. It chooses the route, and removes the headers that the
// source, or an earlier move back to the old cluster, has added.
func (a *addresser) address(d *amqpclient.Delivery) bridge.OutgoingMessage {
	l := bridge.OutgoingMessage{Content: d.Content, Mandatory: true}
	p := property.Edit(d.Properties)
	a.noteExpiry(p.Text(property.Expiration))
	// A quorum queue adds this header to each delivery, and so does Warren's queue with retries. The destination counts anew, so it is
	// removed. On a first delivery, a count above 0 can only come from the publisher, and stays.
	counts := a.queue.Type == quorum || !a.to.URI.IsLocal && a.queue.has(policy.RetryType)
	if count, counted := p.Header(deliveryCountHeader); counted && counts && (d.Redelivered || count == int64(0)) {
		p.DeleteHeader(deliveryCountHeader)
	}
	if isMoverExchange(l.Exchange) && !strings.HasSuffix(l.Exchange, federatedInletSuffix) {
		if own, _ := p.Header(originalExchange); own != nil {
			l.Exchange = fmt.Sprint(own)
			p.DeleteHeader(originalExchange)
		}
	}
	l.Via = a.hashes[l.Exchange] // the hash exchange that led the message to this queue, or ""
	// URI.IsLocal means that the destination is Warren. Otherwise the message moves back to RabbitMQ.
	if !a.to.URI.IsLocal {
		a.routeToOldCluster(&l, p)
	}
	l.Properties, l.Err = p.Bytes()
	mayBeClassic := a.queue.Type != quorum && !a.queue.isStream() || l.Via != ""
	// RabbitMQ keeps a large message of a classic queue in the virtual host's shared store, apart from the queue's own files.
	l.StoredSeparately = !a.to.URI.IsLocal && mayBeClassic && len(l.Body)+len(l.Properties) >= sharedStoreSize
	return l
}

// federatedInletSuffix ends the name of an inlet for messages to which federation has already given the header originalExchange. That header is
// left unchanged.
const federatedInletSuffix = ".federated"

// routeToOldCluster routes a message on the way back so that it reaches only its queue, or the hash exchange that chooses the queue, and
// keeps its routing key. Its own exchange might lead to other queues too, so it mostly goes through an inlet. It also changes the
// properties that RabbitMQ would refuse.
func (a *addresser) routeToOldCluster(l *bridge.OutgoingMessage, p *property.Editor) {
	_, cc := p.Header("CC")
	_, bcc := p.Header("BCC")
	// No inlet is needed if the default exchange leads to the queue alone (direct), or if the message was published straight to its hash
	// exchange and clients may publish there (hashed).
	direct := l.Exchange == "" && l.RoutingKey == a.queue.Name && !cc && !bcc
	if hashed := l.Via != "" && l.Via == l.Exchange && !a.shards.internal[l.Via]; !direct && !hashed {
		inlet := fmt.Sprintf("%s%.12x", inletPrefix, sha256.Sum256([]byte(a.queue.Name+l.Via)))
		if _, federated := p.Header(originalExchange); federated {
			inlet += federatedInletSuffix
		} else {
			p.SetHeader(originalExchange, l.Exchange)
		}
		l.Exchange = inlet
	}
	// RabbitMQ refuses the user_id of another user, unless the mover may impersonate. The value then moves to a header.
	if user, _ := a.to.URI.Credentials(); cmp.Or(p.Text(property.UserID), user) != user && !a.impersonates {
		p.SetHeader("x-original-user-id", p.Text(property.UserID))
		p.Delete(property.UserID)
	}
	if state.IsSessionQueue(a.queue.Name) {
		addTimestampIfExpiring(l.Properties, p, a.now())
	}
	if a.queue.isStream() {
		renameNonTextFilter(p)
	}
}

// longestFilter is the length in bytes up to which RabbitMQ treats a header as text.
const longestFilter = 4096

// renameNonTextFilter moves a filter value to another header if it is no text. RabbitMQ 3.13.7 crashes the channel that publishes one.
func renameNonTextFilter(p *property.Editor) {
	value, has := p.Header(stream.FilterHeader)
	text, isString := value.(string)
	if has && (!isString || len(text) > longestFilter || !utf8.ValidString(text) || strings.ContainsRune(text, 0)) {
		p.SetHeader("x-original-stream-filter-value", value)
		p.DeleteHeader(stream.FilterHeader)
	}
}

// addTimestampIfExpiring gives a message with an expiration a timestamp. RabbitMQ 3.13.7 counts MQTT's expiry from that, and without one
// crashes the subscriber's connection at each delivery.
func addTimestampIfExpiring(properties []byte, p *property.Editor, now time.Time) {
	scan, _ := property.Scan(properties) // the editor reports what cannot be read
	if scan.Present&(property.Expiration|property.Timestamp) == property.Expiration {
		p.Replace(property.List{Present: property.Timestamp, Timestamp: door.Timestamp(now.Unix())})
	}
}

// prepare readies the destination's channel for a message. In the old cluster it declares and binds the message's inlet.
// Warren routes a mover's messages to the queue or hash exchange that its channel has declared last, so there it declares
// that one.
func (a *addresser) prepare(ch *amqpclient.Channel, l *bridge.OutgoingMessage) (err error) {
	switch {
	case !a.to.URI.IsLocal && isMoverExchange(l.Exchange) && !a.inlets[l.Exchange]:
		err = ch.ExchangeDeclare(door.ExchangeDeclare{Name: l.Exchange, Type: "fanout", AutoDelete: true})
		if err == nil && l.Via != "" {
			err = ch.ExchangeBind(door.Binding{Source: l.Exchange, Destination: l.Via})
		} else if err == nil {
			err = ch.QueueBind(door.Binding{Source: l.Exchange, Destination: a.queue.Name}, false)
		}
		a.inlets[l.Exchange] = err == nil
	case !a.to.URI.IsLocal, l.Via == a.via:
	case l.Via == "":
		_, err = ch.QueueDeclare(door.QueueDeclare{Name: a.queue.Name, Passive: true})
	default:
		err = ch.ExchangeDeclare(door.ExchangeDeclare{Name: l.Via, Passive: true})
	}
	a.via = l.Via
	return err
}
