package command

import (
	"reflect"
	"testing"

	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

func TestVersionsOfMQTT(t *testing.T) {
	for protocol, want := range map[string]format.Version{
		"MQTT 3-1": {3, 1, 0}, "Web MQTT 3-1-1": {3, 1, 1}, "MQTT 5-0": {5, 0}, "STOMP 1.2": nil,
	} {
		if _, got, _ := mqttVersion(info.Connection{Protocol: protocol}); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v", protocol, got)
		}
	}
}

func TestDecommissionMQTTNode(t *testing.T) {
	newSession(t).run("rabbitmqctl", "-q", "decommission_mqtt_node", "rmq2@localhost").want(t, exitOK, "", "has no effect")
}
