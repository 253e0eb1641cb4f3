package clients

import (
	"cmp"
	"fmt"

	"warren/dataplane/amqp10"
	"warren/dataplane/amqp10/convert"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// amqp10Config takes the limits of AMQP 0-9-1, whose ports it shares.
func (s *Server) amqp10Config() *amqp10.Config {
	node, shared := s.cfg.Listeners.cfg, &s.cfg.AMQP
	own := node.AMQP10
	anonymous := door.Credentials{Mechanism: door.MechanismAnonymous}
	anonymous.Username, anonymous.Password = own.Anonymous()
	return &amqp10.Config{
		Node: s.cfg.Self.Name, Platform: "Warren " + shared.Version, ClusterName: shared.ClusterName,
		Unavailable: s.lacksAMQP10, Mechanisms: shared.Mechanisms, Anonymous: anonymous,
		DefaultVHost: cmp.Or(own.DefaultVHost, node.DefaultVHost),
		FrameMax:     shared.FrameMax, ChannelMax: cmp.Or(own.SessionMax, shared.ChannelMax), Heartbeat: shared.Heartbeat,
		KeepsTypes: func() (on bool) {
			s.cfg.Node.View(func(st *state.State) { on = st.FeatureEnabled(state.FeatureRelease5) })
			return on
		},
		Convert: convert.Options{
			NoHeaders: own.ToHeaders.Off(), NoApplicationProperties: own.ToApplicationProperties.Off(),
			ShowSections: own.ToHeaders.Given, TopicExchange: node.MQTT.Exchange,
		},
	}
}

// lacksAMQP10 is nil once all nodes know its credit and its messages.
func (s *Server) lacksAMQP10() (err error) {
	s.cfg.Node.View(func(st *state.State) {
		if !st.FeatureEnabled(state.FeatureRelease4) {
			err = fmt.Errorf("AMQP 1.0 needs the feature flag %s: upgrade all nodes, and run "+
				"rabbitmqctl enable_feature_flag all", state.FeatureRelease4)
		}
	})
	return err
}
