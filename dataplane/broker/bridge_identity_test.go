package broker

import (
	"testing"

	"warren/dataplane/broker/bridge"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// A rename between two connections shows them different names, as two nodes of a RabbitMQ do.
func TestAnotherAddressAndNameLeadToTheSameQueue(t *testing.T) {
	for name, configure := range map[string]string{"with a probe": "^q", "without the right to one": "^q$"} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				n[0].client().declare("q", nil).publish("q", "1")
				n[0].do(&state.SetPermission{Permission: state.Permission{User: "guest", Vhost: "/", Configure: configure, Read: "^q$"}})
				a, err := parameter.ParseURI("amqp://guest:guest@a")
				must.Succeed(t, err)
				b, err := parameter.ParseURI("amqp://guest:guest@b")
				must.Succeed(t, err)
				d := bridge.Dialer{Network: n[0].Node.machine.Dial}
				c, err := d.Dial(t.Context(), a, "/", "test")
				must.Succeed(t, err)
				defer c.Close()
				n[0].rename("other")
				if same, err := d.LeadsTo(t.Context(), []parameter.URI{b}, "/", c, "q"); !same || err != nil {
					t.Errorf("same is %t, error %v", same, err)
				}
				if left := n[0].queuesNamed("q"); len(left) != 1 {
					t.Errorf("the queues are %q", left)
				}
			})
		})
	}
}
