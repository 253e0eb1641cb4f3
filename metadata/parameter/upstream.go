package parameter

import (
	"encoding/json"
	"fmt"
	"time"
)

// Upstream is a broker that queues and exchanges are federated from.
type Upstream struct {
	Name string
	URIs []URI
	// Queue and Exchange are the names at the upstream broker. nil means the same name as in this cluster.
	Queue, Exchange *string
	// Prefetch is how many messages may be in flight, from 1 to 65535.
	Prefetch       int
	ReconnectDelay time.Duration
	MaxHops        int
	// QueueArgs are the arguments of the queue that a federated exchange declares at the upstream. With KeepQueue, that queue stays when
	// the link is removed.
	QueueArgs   map[string]any
	KeepQueue   bool
	TrustUserID bool
	AckMode     string
	ConsumerTag string
	// With BindNoWait, bindings are sent without waiting for the answers. With SingleChannel, they use the same channel as the messages.
	BindNoWait, SingleChannel bool
}

type upstreamJSON struct {
	URI            json.RawMessage `json:"uri"`
	Queue          *string         `json:"queue"`
	Exchange       *string         `json:"exchange"`
	Prefetch       *float64        `json:"prefetch-count"`
	ReconnectDelay *float64        `json:"reconnect-delay"`
	MaxHops        *float64        `json:"max-hops"`
	Expires        float64         `json:"expires"`
	MessageTTL     *float64        `json:"message-ttl"`
	QueueType      string          `json:"queue-type"`
	HAPolicy       string          `json:"ha-policy"`
	Cleanup        string          `json:"resource-cleanup-mode"`
	BindNoWait     bool            `json:"bind-nowait"`
	ChannelUse     string          `json:"channel-use-mode"`
	TrustUserID    bool            `json:"trust-user-id"`
	AckMode        string          `json:"ack-mode"`
	ConsumerTag    string          `json:"consumer-tag"`
}

// ParseUpstream reads an upstream that Check has accepted. over, if not empty, is the upstream's entry in an upstream set, whose keys
// override those of value.
func ParseUpstream(name, value, over string) (Upstream, error) {
	var j upstreamJSON
	for _, text := range []string{value, over} {
		if text == "" {
			continue
		}
		if err := json.Unmarshal([]byte(text), &j); err != nil {
			return Upstream{}, fmt.Errorf("read upstream %s: %w", name, err)
		}
	}
	u := Upstream{
		Name: name, Queue: j.Queue, Exchange: j.Exchange, Prefetch: prefetch(j.Prefetch), ReconnectDelay: reconnectDelay(j.ReconnectDelay), MaxHops: 1,
		QueueArgs: j.queueArgs(), KeepQueue: j.Cleanup == "never", TrustUserID: j.TrustUserID, AckMode: j.AckMode, ConsumerTag: j.ConsumerTag,
		BindNoWait: j.BindNoWait, SingleChannel: j.ChannelUse == "single",
	}
	if j.MaxHops != nil {
		u.MaxHops = int(*j.MaxHops)
	}
	if u.ConsumerTag == "" {
		u.ConsumerTag = "federation-link-" + name
	}
	var err error
	if u.URIs, err = parseURIList(j.URI); err != nil {
		return u, fmt.Errorf("uri of upstream %s: %w", name, err)
	}
	return u, nil
}

func (j *upstreamJSON) queueArgs() map[string]any {
	args := map[string]any{"x-internal-purpose": "federation"}
	if j.Expires > 0 {
		args["x-expires"] = int64(j.Expires)
	}
	if j.MessageTTL != nil {
		args["x-message-ttl"] = int64(*j.MessageTTL)
	}
	if j.QueueType == "classic" || j.QueueType == "quorum" { // earlier releases may have stored any other text
		args["x-queue-type"] = j.QueueType
	}
	if j.HAPolicy != "" {
		args["x-ha-policy"] = j.HAPolicy
	}
	return args
}

// Member is one entry of an upstream set: the upstream's name, and the JSON whose keys override the upstream's own.
type Member struct{ Upstream, Value string }

// ParseSet reads a set of upstreams that Check has accepted.
func ParseSet(value string) (all []Member, err error) {
	var entries []json.RawMessage
	if value == "{}" {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(value), &entries); err != nil {
		return nil, fmt.Errorf("read the upstream set: %w", err)
	}
	for _, e := range entries {
		var m struct{ Upstream string }
		if err := json.Unmarshal(e, &m); err != nil {
			return nil, fmt.Errorf("read the upstream set: %w", err)
		}
		all = append(all, Member{m.Upstream, string(e)})
	}
	return all, nil
}
