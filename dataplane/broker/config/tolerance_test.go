package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestListenersThatCouldServeNobodyStayClosed(t *testing.T) {
	for text, want := range map[string]string{
		"listeners.ssl.1 = 1":           "AMQP 0-9-1 over TLS on :1 stays closed: it has no certificate. Set ssl_options.certfile",
		"stomp.listeners.ssl.1 = 1":     "STOMP over TLS on :1",
		"mqtt.listeners.ssl.1 = 1":      "MQTT over TLS on :1",
		"web_mqtt.ssl.port = 1":         "Set web_mqtt.ssl.certfile",
		"management.ssl.port = 1":       "the HTTP API over TLS on :1",
		"auth_mechanisms.1 = ANONYMOUS": "AMQP 0-9-1 on :5672 stays closed: none of auth_mechanisms",
		"auth_mechanisms.1 = EXTERNAL":  "needs ssl_options.verify = verify_peer",
	} {
		c, warnings, err := Parse("f", []byte(text))
		if err != nil || !strings.Contains(fmt.Sprint(warnings), want) || len(c.Unserved) != 1 {
			t.Fatalf("%s: %v, %v", text, warnings, err)
		}
		if open := slices.Concat(c.Listeners, c.SSLListeners, []Listener{c.Management.SSL}); len(c.Ports(nil)) > 0 ||
			slices.Contains(open, c.Unserved[0].Listener) {
			t.Errorf("%s opens %v and %v", text, open, c.Ports(nil))
		}
	}
	if c := mustParse(t, "listeners.ssl.1 = 1", "ssl_options.certfile = both.pem"); c.ClientTLS.KeyFile != "both.pem" {
		t.Errorf("the key is in %q", c.ClientTLS.KeyFile)
	}
}

func TestValuesThatRabbitMQStartsWith(t *testing.T) {
	c, warnings, err := Parse("f", []byte("auth_mechanisms.1 = ANONYMOUS\nauth_mechanisms.2 = PLAIN\nstomp.max_frame_size = 0\n"+
		"definitions.https.url = https://unused"))
	if err != nil || len(warnings) != 3 || len(changed(c)) > 0 ||
		!slices.Equal(c.AuthMechanisms, []string{"PLAIN"}) {
		t.Errorf("%v, %v, %v", changed(c), warnings, err)
	}
	refused(t, "cluster_formation.peer_discovery_backend = rabbit_peer_discovery_consul", "\n    cluster_formation.classic_config.nodes.1 = ")
}

func TestDefaultsAndStampsInBothForms(t *testing.T) {
	c := mustParse(t, "default_policies.operator.a.expires = 1d1.5h", "default_policies.operator.a.max_length_bytes = 2KB",
		"default_policies.operator.a.classic_queues.ha_params = a@b, c@d", "default_users.u.tags = management,monitoring",
		"message_interceptors.incoming.set_header_timestamp.overwrite = false")
	terms, warnings, err := Parse("advanced.config", []byte(`[{rabbit, [
		{default_policies, [{operator, [{<<"a">>, [{<<"expires">>, 91800000}, {<<"max_length_bytes">>, 2048}, {<<"ha_params">>, ["a@b", "c@d"]}]}]}]},
		{default_users, [{<<"u">>, [{<<"tags">>, [management, monitoring]}]}]},
		{incoming_message_interceptors, [{set_header_timestamp, false}]}]}].`))
	if err != nil || len(warnings) > 0 || !reflect.DeepEqual(c, terms) || c.Stamps != (Stamps{Time: Stamp{On: true}}) {
		t.Errorf("%v and %v: %v, %v", changed(c), changed(terms), warnings, err)
	}
	checkSettings(t, c)
}

func TestZeroAndLess(t *testing.T) {
	c := mustParse(t, "default_limits.vhosts.1.max_connections = -1", "default_limits.vhosts.1.max_queues = 0",
		"default_policies.operator.a.max_length = 0", "default_policies.operator.a.max_length_bytes = 0",
		"vm_memory_high_watermark.relative = 0.0", "disk_free_limit.absolute = 0", "connection_max = 0")
	limits := map[string]any{"max_connections": int64(-1), "max_queues": int64(0)}
	if c.MemoryLimit != (Limit{}) || c.DiskFree != (Limit{}) || c.ConnectionMax != NoConnections ||
		!reflect.DeepEqual(c.VHostDefaults.Limits[0].Values, limits) {
		t.Errorf("%v", changed(c))
	}
	checkSettings(t, c)
	for _, line := range []string{
		"web_stomp.ws_opts.max_frame_size = 0", "handshake_timeout = 0",
		"stomp.login_timeout = 0", "auth_http.request_timeout = -1", "heartbeat = -1",
	} {
		c, warnings, err := Parse("f", []byte(line))
		if err != nil || !strings.Contains(fmt.Sprint(warnings), "has no effect") || len(changed(c)) > 0 {
			t.Errorf("%s: %v, %v", line, warnings, err)
		}
	}
	c, warnings, err := Parse("f", []byte("web_mqtt.max_connections = 0\nranch_connection_max = 0"))
	if err != nil || len(warnings) != 2 || c.ConnectionMax != 1 || c.MQTT.Web.MaxConnections != 1 {
		t.Errorf("%v, %v", warnings, err)
	}
	refused(t, "message_interceptors.incoming.other.overwrite = true", "set_header_timestamp")
}
