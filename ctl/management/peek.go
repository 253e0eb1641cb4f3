package management

import (
	"cmp"

	"warren/ctl/admin"
	"warren/ctl/admin/messagefile"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/metadata/base/bounds"
)

// Defaults and limits of a peek request.
const (
	defaultPeekCount    = 10
	maxPeekCount        = 500
	defaultPayloadBytes = 50_000 // bytes of each payload
	maxPayloadBytes     = 1 << 20
)

// peekedMessage is a message that is still in its queue.
type peekedMessage struct {
	Position       uint64    `json:"position"`
	PayloadBytes   int       `json:"payload_bytes"`
	Redelivered    bool      `json:"redelivered"`
	Unacknowledged bool      `json:"unacknowledged"`
	Exchange       string    `json:"exchange"`
	RoutingKey     string    `json:"routing_key"`
	Properties     info.JSON `json:"properties"`
	Payload        string    `json:"payload"`
	Encoding       string    `json:"payload_encoding"` // string or base64
}

// peek answers with messages and leaves them as they are: none is marked as redelivered, and their order stays.
func (r *request) peek() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	count, truncate, offset := int64(defaultPeekCount), int64(defaultPayloadBytes), int64(0)
	for key, to := range map[string]*int64{"count": &count, "truncate": &truncate, "offset": &offset} {
		if !b.has(key) {
			continue
		}
		if *to, err = b.number(key); err != nil {
			return nil, err
		}
	}
	if count < 1 || count > maxPeekCount || truncate < 0 || truncate > maxPayloadBytes || offset < 0 || offset > 1<<40 {
		return nil, badRequest("count must be from 1 to %d, truncate from 0 to %d, and offset not negative", maxPeekCount, maxPayloadBytes)
	}
	encoding, err := b.text("encoding")
	if err != nil || encoding != "" && encoding != "auto" && encoding != "base64" {
		return nil, badRequest("encoding must be auto or base64, not %s", b["encoding"])
	}
	if err := r.mayPeek(); err != nil {
		return nil, err
	}
	// A truncate of 0 means whole bodies, so the response may be as large as its limit. A large response reserves its memory first.
	if truncate == 0 || count*truncate > bounds.MaxDocument {
		if err := r.reserveLargeResponse(min(cmp.Or(count*truncate, mostFetchedBytes), mostFetchedBytes)); err != nil {
			return nil, err
		}
	}
	messages, err := admin.Peek.All(r.Context(), r.node(), admin.PeekQuery{
		VHost: r.path["vhost"], Name: r.path["name"], Offset: int(offset), Count: int(count), Truncate: int(truncate),
	})
	if err := r.recheckReadRights(); err != nil {
		return nil, err
	}
	out := make([]peekedMessage, len(messages))
	size := 0
	for i, m := range messages {
		out[i] = peekedMessage{
			Position: m.Position, PayloadBytes: m.Size, Redelivered: m.Redelivered, Unacknowledged: m.Unacknowledged, Exchange: m.Exchange,
			RoutingKey: m.RoutingKey, Properties: m.Properties,
		}
		out[i].Payload, out[i].Encoding = payloadOf(messagefile.TrimPartialRune(m.Body, int64(m.Size)), encoding, 0)
		size += jsonSize(out[i].Payload) + len(m.Properties)
		if size > mostFetchedBytes {
			return nil, badRequest("the messages have more than %d MiB as JSON, which is the limit; lower count or truncate", mostFetchedBytes>>20)
		}
	}
	return list[peekedMessage]{all: out}, err
}

// recheckReadRights checks the user's rights again after the read. The read may have waited for a new master, and returned messages that were
// published after the rights were revoked.
func (r *request) recheckReadRights() error {
	if err := r.reauthorise(); err != nil {
		return err
	}
	return r.checkQueuePermission(rights.Read, r.path["name"])
}

// mayPeek applies the checks of basic.get: the user needs read permission, and the queue must not be exclusive.
func (r *request) mayPeek() error {
	if err := r.checkQueuePermission(rights.Read, r.path["name"]); err != nil {
		return err
	}
	q, _, err := r.findQueue(r.Context())
	if err == nil && q.Exclusive {
		return badRequest("queue '%s' in vhost '%s' is exclusive: only its connection may read it", q.Name, q.VHost)
	}
	return err
}
