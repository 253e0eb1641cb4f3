package mqtt

import (
	"regexp"
	"strings"
	"unicode"

	"warren/dataplane/mqtt/packet"
	"warren/metadata/state"
)

const (
	// maxKey is the longest routing key, and the longest name of a queue, in bytes.
	maxKey = 255
	// maxClientID leaves room for the rest of its queues' names.
	maxClientID = maxKey - len(state.SessionPrefix) - len("qos0")

	sharePrefix = "$share/"
)

// Sparkplug's topics begin with a version such as spBv1.0, whose dot RabbitMQ writes as three underscores.
var (
	sparkplugTopic = regexp.MustCompile(`^(sp[AB]v\d+)\.(\d+/)`)
	sparkplugKey   = regexp.MustCompile(`^(sp[AB]v\d+)___(\d+/)`)
)

// keyOf is the routing key of a topic, or the binding key of a filter. As in RabbitMQ nothing is escaped.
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

// publishKey is keyOf for a topic that a client publishes to.
func (cfg *Config) publishKey(topic string) (string, error) {
	key := cfg.keyOf(topic)
	switch {
	case topic == "":
		return "", packet.Errorf(packet.ProtocolError, "the message has no topic")
	case strings.ContainsAny(topic, "+#"):
		return "", packet.Errorf(packet.InvalidTopic, "the topic %.80q has a wildcard; only subscriptions may", topic)
	case len(key) > maxKey:
		return "", packet.Errorf(packet.InvalidTopic, "the topic %.80q is longer than %d bytes", topic, maxKey)
	}
	return key, nil
}

// FilterKey is keyOf for a filter that a client subscribes to.
func (cfg *Config) FilterKey(filter string) (string, error) {
	key := cfg.keyOf(filter)
	if key == "" || len(key) > maxKey {
		return "", packet.Errorf(packet.InvalidFilter, "the topic filter %.80q must have 1 to %d bytes", filter, maxKey)
	}
	for rest, more := filter, true; more; {
		var level string
		level, rest, more = strings.Cut(rest, "/")
		if strings.ContainsAny(level, "+#") && level != "+" && (level != "#" || more) {
			return "", packet.Errorf(packet.InvalidFilter,
				"the topic filter %.80q is malformed: + stands for one whole level, and # for the last ones", filter)
		}
	}
	return key, nil
}

// sharedFilter returns the filter of a shared subscription without its group.
func sharedFilter(text string) (string, error) {
	group, filter, _ := strings.Cut(strings.TrimPrefix(text, sharePrefix), "/")
	switch {
	case group == "" || filter == "" || strings.ContainsAny(group, "+#") || hasControl(text):
		return "", packet.Errorf(packet.InvalidFilter, "%.80q is not of the form %sGROUP/FILTER", text, sharePrefix)
	case len(sharedQueue(text)) > maxKey:
		return "", packet.Errorf(packet.InvalidFilter, "%.80q is longer than %d bytes", text, maxKey-len(state.SessionPrefix))
	}
	return filter, nil
}

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

// checkClientID refuses what would not make the name of a queue that is the client's alone.
func checkClientID(id string) error {
	if len(id) > maxClientID || hasControl(id) || strings.HasPrefix(id, sharePrefix) {
		return packet.Errorf(packet.InvalidClientID,
			"the client identifier %.80q is longer than %d bytes, has a control character, or begins with %s", id, maxClientID, sharePrefix)
	}
	return nil
}

// SessionQueue is RabbitMQ's name of the queue of a client's subscriptions with a QoS. QoS 2 shares that of QoS 1.
func SessionQueue(clientID string, qos byte) string {
	if qos == 0 {
		return state.SessionPrefix + clientID + "qos0"
	}
	return state.SessionPrefix + clientID + "qos1"
}

// ClientOf is the opposite of SessionQueue.
func ClientOf(queue string) (clientID string, ok bool) {
	rest, _ := strings.CutPrefix(queue, state.SessionPrefix)
	clientID = rest[:max(0, len(rest)-len("qos0"))]
	own := queue == SessionQueue(clientID, 0) || queue == SessionQueue(clientID, 1)
	return clientID, own && checkClientID(clientID) == nil
}

// sharedQueue is the queue of a shared subscription. Its name falls under the permissions that sessions' queues need.
func sharedQueue(text string) string { return state.SessionPrefix + text }
