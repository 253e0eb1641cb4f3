package config

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file has the table of configuration keys, and the entries for clients, sockets, the cluster and Warren's own settings. The entries
// are built by the constructors in forms.go. value ties a key to a field of Config and to a form, which reads and writes the field's text.
// list makes a numbered list, set a set of names, and none a key that accepts only "none". lenient turns an invalid value into a warning,
// bounded replaces RabbitMQ's word for "no limit" with a limit, and again makes an alias. When the configuration is shown, optional and
// given omit a zero value, and always does not.

// keys returns the table of all keys that Warren understands. It is a function to avoid global state.
func keys() []key {
	return slices.Concat(restrictionKeys(), certificateKeys(), ldapKeys(),
		clientKeys(), loopbackKeys(), tcpKeys("tcp_listen_options", func(c *Config) *TCP { return &c.TCP }), socketKeys(),
		stompKeys(), mqttKeys(), amqp10Keys(), definitionsKeys(), defaultsKeys(), stampKeys(),
		queueTypeKeys(), sslKeys(), clusterKeys(), httpKeys(), authKeys(), oauth2Keys(), signOnKeys(), logKeys(), warrenKeys())
}

func clientKeys() []key {
	return []key{
		none("listeners.tcp", "; a port is set by listeners.tcp.default", func(p *parser) { p.noListeners = true },
			func(c *Config) bool { return len(c.Listeners) == 0 }),
		list("listeners.tcp.*", func(p *parser) *[]entry[Listener] { return &p.listeners }, parseListener,
			func(c *Config) []string { return texts(c.Listeners) }),
		value("heartbeat", func(c *Config) *time.Duration { return &c.Heartbeat }, whole(time.Second, 0, 65535*time.Second)),
		value("frame_max", func(c *Config) *uint32 { return &c.FrameMax }, frameMax()),
		value("channel_max", func(c *Config) *uint16 { return &c.ChannelMax }, number[uint16](0, 65535)),
		bounded(value("handshake_timeout", func(c *Config) *time.Duration { return &c.HandshakeTimeout }, whole(time.Millisecond, 100*time.Millisecond, day)),
			"infinity", "86400000"),
		value("connection_max", func(c *Config) *int { return &c.ConnectionMax }, nodeConnectionMax()),
		value("proxy_protocol", func(c *Config) *bool { return &c.ProxyProtocol }, flag()),
		value("max_message_size", func(c *Config) *int64 { return &c.MaxMessageSize }, number[int64](1, 512<<20)),
		value("product.name", func(c *Config) *string { return &c.Product.Name }, optional(text())),
		value("product.version", func(c *Config) *string { return &c.Product.Version }, optional(text())),
		value("consumer_timeout", func(c *Config) *time.Duration { return &c.ConsumerTimeout }, consumerTimeout()),
		lenient(value("warren.default_prefetch.count", func(c *Config) *uint16 { return &c.Prefetch }, optional(number[uint16](0, 65535))))[0],
		value("warren.default_prefetch.global", func(c *Config) *bool { return &c.GlobalPrefetch }, optional(flag())),

		value("default_user", func(c *Config) *string { return &c.DefaultUser }, text()),
		value("default_pass", func(c *Config) *Secret { return &c.DefaultPassword }, secret()),
		set("default_user_tags.*", func(c *Config) *[]string { return &c.DefaultUserTags }, func(p *parser) {
			if !p.tagsSet { // the first tag of a file replaces the default ones
				p.c.DefaultUserTags, p.tagsSet = nil, true
			}
		}),
		value("default_permissions.configure", func(c *Config) *string { return &c.DefaultPermissions.Configure }, pattern()),
		value("default_permissions.write", func(c *Config) *string { return &c.DefaultPermissions.Write }, pattern()),
		value("default_permissions.read", func(c *Config) *string { return &c.DefaultPermissions.Read }, pattern()),
		value("default_vhost", func(c *Config) *string { return &c.DefaultVHost }, text()),
		list("warren.default_vhosts.*", func(p *parser) *[]entry[string] { return &p.furtherVHosts }, text().read,
			func(c *Config) []string { return c.FurtherVHosts }),
		value("warren.load_definitions.add_default_user", func(c *Config) *bool { return &c.DefinitionsAddUser }, optional(flag())),
		value("event_exchange.vhost", func(c *Config) *string { return &c.EventVhost }, optional(text())),
	}
}

func socketKeys() []key {
	return lenient(
		value("reverse_dns_lookups", func(c *Config) *bool { return &c.ReverseDNS }, flag()),
		value("initial_frame_max", func(c *Config) *uint32 { return &c.InitialFrameMax },
			optional(number[uint32](8<<10, 128<<10))),
	)
}

// tcpKeys are the options of the sockets of a protocol's listeners.
func tcpKeys(group string, of func(*Config) *TCP) []key {
	return append([]key{
		none(group, "", func(*parser) {}, never),
		value(group+".nodelay", func(c *Config) *bool { return &of(c).NoDelay }, flag()),
		value(group+".keepalive", func(c *Config) *bool { return &of(c).KeepAlive }, flag()),
		value(group+".sndbuf", func(c *Config) *int { return &of(c).SendBuffer }, optional(number(0, 1<<30))),
		value(group+".recbuf", func(c *Config) *int { return &of(c).ReceiveBuffer }, optional(number(0, 1<<30))),
		value(group+".linger.on", func(c *Config) *bool { return &of(c).Linger }, flag()),
		value(group+".linger.timeout", func(c *Config) *time.Duration { return &of(c).LingerTime }, whole(time.Second, 0, time.Hour)),
	}, lenient(
		value(group+".backlog", func(c *Config) *int { return &of(c).Backlog }, optional(number(1, 1<<30))),
		value(group+".tos", func(c *Config) *int { return &of(c).TypeOfService }, optional(number(0, 255))),
		value(group+".send_timeout", func(c *Config) *time.Duration { return &of(c).SendTimeout },
			optional(whole(time.Millisecond, time.Millisecond, day))),
	)...)
}

func clusterKeys() []key {
	locator := value("queue_master_locator", func(c *Config) *string { return &c.QueueMasterLocator },
		synonym(word("client-local", "min-masters", "random"), "balanced", "min-masters"))
	return []key{
		value("cluster_name", func(c *Config) *string { return &c.ClusterName }, optional(text())),
		{"cluster_formation.peer_discovery_backend", (*parser).setDiscovery, nil},
		list("cluster_formation.classic_config.nodes.*", func(p *parser) *[]entry[string] { return &p.peers }, parseNode,
			func(c *Config) (out []string) {
				for _, p := range c.Peers {
					out = append(out, p.Node)
				}
				return out
			}),
		list("warren.cluster_formation.address.*", func(p *parser) *[]entry[string] { return &p.addresses }, parseAddress,
			func(c *Config) (out []string) {
				for _, p := range c.Peers {
					out = append(out, p.Address)
				}
				return out
			}),
		value("warren.cluster_formation.join_only", func(c *Config) *bool { return &c.JoinOnly }, optional(flag())),
		{"cluster_formation.target_cluster_size_hint", (*parser).setSizeHint, nil},
		{"cluster_partition_handling", (*parser).setPartitionHandling, func(s *settings, c *Config) { s.add("cluster_partition_handling", c.PartitionHandling) }},

		value("vm_memory_high_watermark.relative", func(c *Config) *Limit { return &c.MemoryLimit }, relative(1)),
		value("vm_memory_high_watermark.absolute", func(c *Config) *Limit { return &c.MemoryLimit }, absolute()),
		lenient(value("total_memory_available_override_value", func(c *Config) *uint64 { return &c.MemoryTotal },
			form[uint64]{ParseBytes, given[uint64]}))[0],
		value("disk_free_limit.relative", func(c *Config) *Limit { return &c.DiskFree }, relative(1000)),
		value("disk_free_limit.absolute", func(c *Config) *Limit { return &c.DiskFree }, absolute()),

		locator,
		again("queue_leader_locator", locator),
		value("mirroring_sync_batch_size", func(c *Config) *int { return &c.SyncBatchSize }, syncBatch()),
		value("mirroring_sync_max_throughput", func(c *Config) *uint64 { return &c.SyncMaxThroughput }, form[uint64]{ParseBytes, always[uint64]}),
	}
}

func warrenKeys() []key {
	// timing makes the key of a duration in Timing. The key also copies its value to parser.timingGiven, which distinguishes the durations
	// that were configured from the defaults.
	timing := func(name string, field func(*Timing) *time.Duration, least time.Duration) key {
		k := value(name, func(c *Config) *time.Duration { return field(&c.Timing) }, duration(least))
		set := k.set
		k.set = func(p *parser, wild, text string) error {
			err := set(p, wild, text)
			*field(&p.timingGiven) = *field(&p.c.Timing)
			return err
		}
		return k
	}
	return []key{
		internodeListenKey(),
		value("warren.internode.address", func(c *Config) *string { return &c.Internode.Address }, form[string]{parseAddress, given[string]}),
		value("warren.internode.encryption", func(c *Config) *string { return &c.Internode.Encryption },
			optional(word("between_hosts", "always", "off"))),
		value("warren.internode.tls.cacertfile", func(c *Config) *string { return &c.Internode.TLS.CACertFile }, optional(text())),
		value("warren.internode.tls.certfile", func(c *Config) *string { return &c.Internode.TLS.CertFile }, optional(text())),
		value("warren.internode.tls.keyfile", func(c *Config) *string { return &c.Internode.TLS.KeyFile }, optional(text())),
		value("warren.fast_failover", func(c *Config) *bool { return &c.Timing.FastFailover }, optional(flag())),
		timing("warren.heartbeat_interval", func(t *Timing) *time.Duration { return &t.HeartbeatInterval }, 10*time.Millisecond),
		timing("warren.lease", func(t *Timing) *time.Duration { return &t.Lease }, 100*time.Millisecond),
		timing("warren.unreachable_after", func(t *Timing) *time.Duration { return &t.UnreachableAfter }, 100*time.Millisecond),
		timing("warren.mirror_replacement_delay", func(t *Timing) *time.Duration { return &t.MirrorReplacementDelay }, 0),
		timing("warren.recovery_wait", func(t *Timing) *time.Duration { return &t.RecoveryWait }, 0),
		value("warren.metadata_snapshot_after", func(c *Config) *uint64 { return &c.SnapshotAfter }, optional(number[uint64](16, 1_000_000))),
		value("warren.keep_maintenance", func(c *Config) *bool { return &c.KeepMaintenance }, flag()),
		value("warren.keep_deleted", func(c *Config) *time.Duration { return &c.KeepDeleted }, durationBetween(0, 30*day)),
		value("warren.keep_removed_bytes", func(c *Config) *uint64 { return &c.KeepRemovedBytes }, form[uint64]{ParseBytes, always[uint64]}),
		value("warren.witness", func(c *Config) *bool { return &c.Witness }, flag()),
		value("warren.load_definitions.skip_unsupported", func(c *Config) *bool { return &c.DefinitionsSkip }, flag()),
		value("warren.load_definitions.map_nodes", func(c *Config) *string { return &c.DefinitionsNodes }, form[string]{func(s string) (string, error) {
			_, err := ParseNodeMap(s)
			return s, err
		}, given[string]}),
		value("warren.debug.listen", func(c *Config) *string { return &c.DebugListen }, form[string]{parseLoopback, given[string]}),
	}
}

func frameMax() form[uint32] {
	const least = 4096 // AMQP 0-9-1, 4.2.3: frame-min-size
	f := number[uint32](0, MaxFrame)
	read := f.read
	f.read = func(s string) (uint32, error) {
		n, err := read(s)
		if err == nil && n != 0 && n < least {
			err = fmt.Errorf("%q is below the minimum that AMQP allows, %d", clip(s), least)
		}
		return n, err
	}
	return f
}

// consumerTimeout is the form of consumer_timeout. RabbitMQ's users switch the timeout off with a word, or in effect with a number of
// years. RabbitMQ reads any non-number as "no timeout"; Warren accepts only the words that mean so.
func consumerTimeout() form[time.Duration] {
	f := whole(time.Millisecond, time.Millisecond, 100*365*day)
	return form[time.Duration]{func(s string) (time.Duration, error) {
		if s == "undefined" || lowerBool(s) == "false" || s == "infinity" {
			return 0, nil
		}
		return f.read(s)
	}, func(d time.Duration) (string, bool) {
		if d == 0 {
			return "undefined", true
		}
		return f.write(d)
	}}
}

// NoConnections is the ConnectionMax of a node that refuses all clients.
const NoConnections = -1

// nodeConnectionMax is the form of connection_max. As in RabbitMQ, 0 or less refuses all clients.
func nodeConnectionMax() form[int] {
	f := connectionMax()
	return form[int]{func(s string) (int, error) {
		if notPositive(s) {
			return NoConnections, nil
		}
		return f.read(s)
	}, func(n int) (string, bool) {
		if n == NoConnections {
			return "0", true
		}
		return f.write(n)
	}}
}

// connectionMax is the form of a limit on connections, channels or consumers. "infinity" is stored as 0, so the number 0 is refused.
func connectionMax() form[int] {
	return form[int]{func(s string) (int, error) {
		switch s {
		case "infinity":
			return 0, nil
		case "0":
			return 0, errors.New("0 would refuse all connections; \"infinity\" sets no limit")
		}
		n, err := parseUint(s, 1, 1<<30)
		return int(n), err
	}, func(n int) (string, bool) {
		if n == 0 {
			return "infinity", true
		}
		return always(n)
	}}
}

func syncBatch() form[int] {
	f := number(1, 1_000_000)
	read := f.read
	f.read = func(s string) (int, error) {
		n, err := read(s)
		if n == 1 { // RabbitMQ reads 1 as "the default" (rabbit_mirror_queue_sync)
			n = Default().SyncBatchSize
		}
		return n, err
	}
	return f
}

func (p *parser) setPartitionHandling(_, value string) error {
	switch value {
	case PauseMinority:
	case "ignore", "autoheal", "pause_if_all_down":
		p.warn("cluster_partition_handling = %s is not supported, %s is used: a cluster never has two masters", value, PauseMinority)
	default:
		return fmt.Errorf("%q is not one of pause_minority, autoheal, ignore, pause_if_all_down", clip(value))
	}
	return nil
}
