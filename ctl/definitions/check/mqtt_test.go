package check

import (
	"testing"

	"warren/dataplane/base/info"
)

func TestMappingsOfMQTT(t *testing.T) {
	for _, c := range []struct {
		name, value string
		valid       bool
	}{
		{info.MQTTVHostsByPort, `{"1883": "a"}`, true},
		{info.MQTTVHostsByPort, `{"CN=x": "a"}`, false},
		{info.MQTTVHostsByCertificate, `{"CN=x": "a"}`, true},
		{info.MQTTVHostsByCertificate, `{"CN=x": 1}`, false},
		{info.MQTTVHostsByCertificate, `["a"]`, false},
	} {
		if _, err := Global(c.name, c.value); (err == nil) != c.valid {
			t.Errorf("%s = %s: %v", c.name, c.value, err)
		}
	}
}
