package mqtt

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/state"
)

const (
	// maxKey is the longest routing key, and the longest name of a queue, in bytes.
	maxKey = 255
	// maxClientID is the longest client identifier that still fits into the names of its queues.
	maxClientID = maxKey - len(state.SessionPrefix) - len("qos0")

	sharePrefix = "$share/"
)

// Sparkplug's topics begin with a version such as spBv1.0, whose dot RabbitMQ writes as three underscores.
var (
	sparkplugTopic = regexp.MustCompile(`^(sp[AB]v\d+)\.(\d+/)`)
	sparkplugKey   = regexp.MustCompile(`^(sp[AB]v\d+)___(\d+/)`)
)

// keyOf converts a topic to a routing key, or a filter to a binding key. As in RabbitMQ, nothing is escaped.
func (cfg *Config) keyOf(topic string) string {
	if cfg.Sparkplug {
		topic = sparkplugTopic.ReplaceAllString(topic, "${1}___${2}")
	}
	return strings.ReplaceAll(strings.ReplaceAll(topic, "/", "."), "+", "*")
}

// TopicOf is the topic of a routing key.
func (cfg *Config) TopicOf(key string) string {
	topic := strings.ReplaceAll(key, ".", "/")
	if cfg.Sparkplug {
		topic = sparkplugKey.ReplaceAllString(topic, "${1}.${2}")
	}
	return topic
}

// filterOf is the topic filter of a binding key.
func (cfg *Config) filterOf(key string) string { return strings.ReplaceAll(cfg.TopicOf(key), "*", "+") }

// publishKey is keyOf for the topic of a PUBLISH. As in RabbitMQ, any text is accepted if it is short enough.
func (cfg *Config) publishKey(topic string) (string, error) {
	key := cfg.keyOf(topic)
	if len(key) > maxKey {
		return "", packet.Errorf(packet.InvalidTopic, "the topic %.80q is longer than %d bytes", topic, maxKey)
	}
	return key, nil
}

// FilterKey is keyOf for a filter, which must not be empty. As in RabbitMQ, wildcards are recognised in the key, where they must be whole
// words between dots.
func (cfg *Config) FilterKey(filter string) (string, error) {
	key := cfg.keyOf(filter)
	if key == "" || len(key) > maxKey {
		return "", packet.Errorf(packet.InvalidFilter, "the topic filter %.80q must have 1 to %d bytes", filter, maxKey)
	}
	return key, nil
}

// asTopic replaces the characters that a topic must not contain. Such a character would make a client close its connection, and again at
// each redelivery. The replacement is U+FFFD, which no ordinary topic contains, so that the result cannot be mistaken for another topic.
func asTopic(key string) string {
	return strings.Map(func(r rune) rune {
		if isTopic(string(r)) {
			return r
		}
		return unicode.ReplacementChar
	}, key)
}

// sharedFilter returns the filter of a shared subscription without its group; "" if the text is an ordinary filter.
func sharedFilter(text string) (string, error) {
	rest, prefixed := strings.CutPrefix(text, sharePrefix)
	group, filter, _ := strings.Cut(rest, "/")
	switch {
	case !prefixed || group == "" || filter == "" || strings.ContainsAny(group, "+#"):
		return "", nil
	case len(sharedQueue(text)) > maxKey || !packet.IsText(text):
		return "", packet.Errorf(packet.InvalidFilter, "%.80q is longer than %d bytes, or has a control character",
			text, maxKey-len(state.SessionPrefix))
	}
	return filter, nil
}

// brokerClientID returns the name under which the broker knows a client. That is its identifier, escaped or shortened with a hash if necessary to
// give the client's queues valid names of their own. Permissions are checked against this name too, so a client gains nothing that it could
// not get by sending the name directly.
func brokerClientID(id string) string {
	var b strings.Builder
	for at := 0; at < len(id); {
		r, size := utf8.DecodeRuneInString(id[at:])
		if unicode.IsControl(r) || (r == utf8.RuneError && size == 1) || (at == 0 && strings.HasPrefix(id, sharePrefix)) {
			fmt.Fprintf(&b, "%%%02X", id[at:at+size])
		} else {
			b.WriteString(id[at : at+size])
		}
		at += size
	}
	if b.Len() <= maxClientID {
		return b.String()
	}
	sum := sha256.Sum256([]byte(id))
	suffix := fmt.Sprintf("~%x", sum[:16])
	return strings.ToValidUTF8(b.String()[:maxClientID-len(suffix)], "") + suffix
}

// SessionQueue returns RabbitMQ's name for the queue of a client's subscriptions with a QoS. QoS 2 shares the queue of QoS 1.
func SessionQueue(clientID string, qos byte) string {
	if qos == 0 {
		return state.SessionPrefix + clientID + "qos0"
	}
	return state.SessionPrefix + clientID + "qos1"
}

// ClientOf is the inverse of SessionQueue.
func ClientOf(queue string) (clientID string, ok bool) {
	rest, _ := strings.CutPrefix(queue, state.SessionPrefix)
	clientID = rest[:max(0, len(rest)-len("qos0"))]
	own := queue == SessionQueue(clientID, 0) || queue == SessionQueue(clientID, 1)
	return clientID, own && brokerClientID(clientID) == clientID
}

// sharedQueue returns the queue name of a shared subscription. It has the same prefix as sessions' queues, so the same permissions apply.
func sharedQueue(text string) string { return state.SessionPrefix + text }
