package config

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"warren/dataplane/base/info"
)

// MQTT says where and how MQTT clients are served.
type MQTT struct {
	Serving

	Anonymous    bool // a client without a name and a password is DefaultUser
	IgnoreColons bool // a colon in a user's name does not separate a virtual host
	VHost        string
	Exchange     string
	Sparkplug    bool // the dot in a topic such as spBv1.0/a is no separator

	// SessionExpiry is the lifetime of a persistent session whose client cannot ask for one, and MaxSessionExpiry is the most that a client
	// of MQTT 5 gets. Both are seconds, and math.MaxUint32 means for ever. One key sets both.
	SessionExpiry, MaxSessionExpiry uint32

	Prefetch     uint16
	MaxKeepAlive uint16 // seconds; 0: no limit
	Quorum       bool   // the queue of a persistent session is a quorum queue
	MailboxLimit int    // messages with QoS 0 that are buffered for a client that does not read
	TopicAliases uint16
	MaxConnect   int // bytes of a CONNECT
	MaxPacket    int // bytes of any later packet

	// SessionLimit bounds the queues of sessions in the cluster, which do not count against cluster_queue_limit.
	SessionLimit int
	// RetainedLimit and RetainedBytes bound the retained messages of each virtual host. With 0 none is retained.
	RetainedLimit, RetainedBytes int64
	// WillGrace is how long a client whose node has died or stopped has to reconnect before its will is sent.
	WillGrace time.Duration
}

const (
	maxMQTTPacket   = 1<<28 - 1 // the largest length that the protocol can encode
	maxMQTTPrefetch = 1024
	noopStore       = "rabbit_mqtt_retained_msg_store_noop"
	// defaultSessionExpiry outlasts a long outage of a device, and still keeps abandoned sessions from filling the disks.
	defaultSessionExpiry = 30 * 24 * 60 * 60
)

func defaultMQTT() MQTT {
	m := MQTT{
		Serving: defaultServing(), Anonymous: true, VHost: "/", Exchange: "amq.topic", Prefetch: 10,
		SessionExpiry: defaultSessionExpiry, MaxSessionExpiry: math.MaxUint32,
		MailboxLimit: 200, TopicAliases: 16, MaxConnect: 65536, MaxPacket: maxMQTTPacket,
		SessionLimit: 200_000, RetainedLimit: 100_000, RetainedBytes: 256 << 20, WillGrace: 10 * time.Second,
	}
	m.Web.Binary, m.Web.Compress = true, true
	return m
}

// mqttState holds what the parser has read so far about MQTT.
type mqttState struct {
	servingState
	noopStore bool
}

// mqttFamily describes MQTT with its two plugins, for TCP and for WebSockets, from which the keys of the listeners are derived.
func mqttFamily() family {
	return family{
		name: info.ProtocolMQTT, group: "mqtt", plugin: info.PluginMQTT, webPlugin: info.PluginWebMQTT,
		port: 1883, webPort: 15675,
		of:    func(c *Config) *Serving { return &c.MQTT.Serving },
		state: func(p *parser) *servingState { return &p.mqtt.servingState },
	}
}

func mqttKeys() []key {
	packet := number(1, maxMQTTPacket)
	return append(mqttFamily().keys(),
		value("mqtt.allow_anonymous", func(c *Config) *bool { return &c.MQTT.Anonymous }, flag()),
		value("mqtt.ignore_colons_in_username", func(c *Config) *bool { return &c.MQTT.IgnoreColons }, flag()),
		value("mqtt.vhost", func(c *Config) *string { return &c.MQTT.VHost }, text()),
		value("mqtt.exchange", func(c *Config) *string { return &c.MQTT.Exchange }, text()),
		value("mqtt.sparkplug", func(c *Config) *bool { return &c.MQTT.Sparkplug }, flag()),
		prefetchKey(),
		sessionExpiryKey("mqtt.max_session_expiry_interval_seconds", sessionExpiry(1, "seconds")),
		again("mqtt.subscription_ttl", sessionExpiryKey("", sessionExpiry(1000, "milliseconds"))), // an alias, which is accepted but not shown
		value("mqtt.durable_queue_type", func(c *Config) *bool { return &c.MQTT.Quorum }, twoWords("classic", "quorum")),
		value("mqtt.mailbox_soft_limit", func(c *Config) *int { return &c.MQTT.MailboxLimit }, number(0, 1<<30)),
		value("mqtt.topic_alias_maximum", func(c *Config) *uint16 { return &c.MQTT.TopicAliases }, number[uint16](0, 65535)),
		value("mqtt.max_packet_size_unauthenticated", func(c *Config) *int { return &c.MQTT.MaxConnect }, packet),
		value("mqtt.max_packet_size_authenticated", func(c *Config) *int { return &c.MQTT.MaxPacket }, packet),
		key{name: "mqtt.retained_message_store", set: setRetainedStore},
		value("warren.mqtt_session_limit", func(c *Config) *int { return &c.MQTT.SessionLimit }, number(1, 1<<30)),
		value("warren.mqtt_retained_limit", func(c *Config) *int64 { return &c.MQTT.RetainedLimit }, number[int64](0, 1<<40)),
		value("warren.mqtt_retained_bytes", func(c *Config) *int64 { return &c.MQTT.RetainedBytes }, retainedBytes()),
		value("warren.mqtt_will_grace", func(c *Config) *time.Duration { return &c.MQTT.WillGrace }, duration(0)),
		value("warren.mqtt_max_keep_alive", func(c *Config) *uint16 { return &c.MQTT.MaxKeepAlive }, keepAlive()))
}

// prefetchKey returns the key mqtt.prefetch. Like RabbitMQ it accepts any number, but it replaces 0 (no limit) and large values by
// maxMQTTPrefetch.
func prefetchKey() key {
	k := value("mqtt.prefetch", func(c *Config) *uint16 { return &c.MQTT.Prefetch }, number[uint16](1, maxMQTTPrefetch))
	return key{k.name, func(p *parser, wild, text string) error {
		if n, err := strconv.ParseUint(text, 10, 64); err == nil && (n == 0 || n > maxMQTTPrefetch) {
			return bounded(k, text, strconv.Itoa(maxMQTTPrefetch)).set(p, wild, text)
		}
		return k.set(p, wild, text)
	}, k.show}
}

// sessionExpiryKey returns a key that sets the lifetime of all sessions. The key is shown only if it was set: by default SessionExpiry and
// MaxSessionExpiry differ, which no value of the key can express.
func sessionExpiryKey(name string, f form[uint32]) key {
	k := value(name, func(c *Config) *uint32 { return &c.MQTT.SessionExpiry }, f)
	set := func(p *parser, wild, text string) error {
		if err := k.set(p, wild, text); err != nil {
			return err
		}
		p.c.MQTT.MaxSessionExpiry = p.c.MQTT.SessionExpiry
		return nil
	}
	return key{name, set, func(s *settings, c *Config) {
		if c.MQTT.SessionExpiry == c.MQTT.MaxSessionExpiry {
			k.show(s, c)
		}
	}}
}

// sessionExpiry is the form of a lifetime that is read in units of 1/perSecond seconds, and shown in seconds. It rounds up, so that no
// session ends earlier than the file says.
func sessionExpiry(perSecond uint64, unit string) form[uint32] {
	return form[uint32]{func(s string) (uint32, error) {
		if s == "infinity" || s == "undefined" {
			return math.MaxUint32, nil
		}
		n, err := strconv.ParseUint(s, 10, 63)
		if err != nil {
			return 0, fmt.Errorf("%q is neither a number of %s nor infinity", clip(s), unit)
		}
		return uint32(min((n+perSecond-1)/perSecond, math.MaxUint32)), nil
	}, func(n uint32) (string, bool) {
		if n == math.MaxUint32 {
			return "infinity", true
		}
		return always(n)
	}}
}

func retainedBytes() form[int64] {
	return form[int64]{func(s string) (int64, error) {
		n, err := ParseBytes(s)
		if err == nil && (n == 0 || n > 1<<50) {
			err = fmt.Errorf("%q is not between 1 byte and 1 PiB; warren.mqtt_retained_limit = 0 retains nothing", clip(s))
		}
		return int64(n), err
	}, always[int64]}
}

// keepAlive is a duration that MQTT can express, or "none" for 0.
func keepAlive() form[uint16] {
	return form[uint16]{func(s string) (uint16, error) {
		if s == "none" {
			return 0, nil
		}
		d, err := parseDuration(s)
		if err != nil || d < time.Second || d > math.MaxUint16*time.Second || d%time.Second != 0 {
			return 0, fmt.Errorf("%q is neither none nor whole seconds from 1s to 65535s, with their unit", clip(s))
		}
		return uint16(d / time.Second), nil
	}, func(n uint16) (string, bool) { return fmt.Sprintf("%ds", n), n != 0 }}
}

// setRetainedStore reads mqtt.retained_message_store. Only RabbitMQ's no-op store has an effect, which finishMQTT applies.
func setRetainedStore(p *parser, _, text string) error {
	p.mqtt.noopStore = text == noopStore
	if !p.mqtt.noopStore {
		p.warn("mqtt.retained_message_store has no effect: retained messages are always replicated, and on disk")
	}
	return nil
}

// finishMQTT completes MQTT's listeners. RabbitMQ's no-op store for retained messages becomes a limit of 0 retained messages.
func (p *parser) finishMQTT() {
	p.finishServing(mqttFamily())
	m := &p.c.MQTT
	if m.Exchange == "" {
		p.fail(errors.New("mqtt.exchange is empty: name a topic exchange, or remove the line"))
	}
	if !p.mqtt.noopStore {
		return
	}
	if m.RetainedLimit != 0 && m.RetainedLimit != defaultMQTT().RetainedLimit {
		p.warn("warren.mqtt_retained_limit has no effect: mqtt.retained_message_store = %s retains nothing", noopStore)
	}
	m.RetainedLimit = 0
}
