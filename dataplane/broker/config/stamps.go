package config

import "slices"

// These are the plugins with which RabbitMQ stamped messages before it had message_interceptors.
const (
	PluginTimestamp   = "rabbitmq_message_timestamp"
	PluginRoutingNode = "rabbitmq_routing_node_stamp"
)

// Stamps are the values that a node adds to each message that is published through it.
type Stamps struct {
	Time Stamp // the property timestamp and the header timestamp_in_ms
	Node Stamp // the header x-routed-by
	// PluginOverwrites is the value for Time.Overwrite if the timestamp is enabled only by PluginTimestamp.
	PluginOverwrites bool
}

// Stamp says whether a stamp is added, and whether it replaces the publisher's own value.
type Stamp struct{ On, Overwrite bool }

// EnablePlugins turns on the stamps of the plugins among names. A configuration key for the same stamp takes precedence.
func (s *Stamps) EnablePlugins(names []string) {
	if !s.Time.On && slices.Contains(names, PluginTimestamp) {
		s.Time = Stamp{On: true, Overwrite: s.PluginOverwrites}
	}
	s.Node.On = s.Node.On || slices.Contains(names, PluginRoutingNode)
}

// stampKeys returns the configuration keys of the stamps. Setting a stamp's key "overwrite" to either value turns the stamp on. The key is
// shown only for a stamp that is on.
func stampKeys() []key {
	const group = "message_interceptors.incoming."
	overwrite := form[Stamp]{func(text string) (Stamp, error) {
		on, err := parseBool(text)
		return Stamp{On: true, Overwrite: on}, err
	}, func(s Stamp) (string, bool) {
		text, _ := always(s.Overwrite)
		return text, s.On
	}}
	return []key{
		value(group+"set_header_timestamp.overwrite", func(c *Config) *Stamp { return &c.Stamps.Time }, overwrite),
		value(group+"set_header_routing_node.overwrite", func(c *Config) *Stamp { return &c.Stamps.Node }, overwrite),
		value("message_timestamp.overwrite_timestamps", func(c *Config) *bool { return &c.Stamps.PluginOverwrites }, optional(flag())),
	}
}
