package clients

import (
	"cmp"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp10"
	"warren/dataplane/door/amqp10/convert"
)

// amqp10Config returns the configuration of AMQP 1.0. That protocol shares its ports with AMQP 0-9-1, and takes over its limits.
func (s *Server) amqp10Config() *amqp10.Config {
	node, shared := s.cfg.Listeners.cfg, &s.cfg.AMQP
	own := node.AMQP10
	anonymous := door.Credentials{Mechanism: door.MechanismAnonymous}
	anonymous.Username, anonymous.Password = own.Anonymous()
	return &amqp10.Config{
		Node: s.cfg.Self.Name, Platform: "Warren " + shared.Version, ClusterName: shared.ClusterName,
		Mechanisms: shared.Mechanisms, Anonymous: anonymous,
		DefaultVHost: cmp.Or(own.DefaultVHost, node.DefaultVHost),
		FrameMax:     shared.FrameMax, ChannelMax: cmp.Or(own.SessionMax, shared.ChannelMax), Heartbeat: shared.Heartbeat,
		Convert: convert.Options{
			NoHeaders: own.ToHeaders.Off(), NoApplicationProperties: own.ToApplicationProperties.Off(),
			ShowSections: own.ToHeaders.Given, TopicExchange: node.MQTT.Exchange,
		},
	}
}
