package adopt

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/must"
)

// briefly returns each setting as "key old warren".
func briefly(all []stricterSetting) string {
	return fmt.Sprint(filterMap(all, func(s stricterSetting) (string, bool) { return s.key + " " + s.old + " " + s.warren, true }))
}

func TestConsumerTimeoutIsCompared(t *testing.T) {
	var e inventory
	must.Succeed(t, json.Unmarshal([]byte(`[{"name":"plain"}, {"name":"argument","arguments":{"x-consumer-timeout":9000}},
		{"name":"policy","effective_policy_definition":{"consumer-timeout":9000}}]`), &e.queues))
	on := func(queue, timeout string) string {
		return fmt.Sprintf(`{"queue":{"name":%q},"consumer_timeout":%s}`, queue, timeout)
	}
	for _, c := range []struct {
		consumers string
		warren    time.Duration
		want      string
		seen      bool
	}{
		{on("plain", "1001"), time.Second, "[consumer_timeout 1001 1000]", true},
		{on("plain", "1000"), time.Second, "[]", true},
		{on("plain", "5000") + "," + on("plain", "10"), time.Second, "[consumer_timeout 5000 1000]", true},
		{on("plain", `"undefined"`) + "," + on("plain", "5000"), time.Second, "[consumer_timeout undefined 1000]", true},
		{on("plain", `"undefined"`), 0, "[]", true},
		{on("argument", "9000") + "," + on("policy", "9000"), time.Second, "[]", false},
		{`{"queue":{"name":"plain"}}`, time.Second, "[]", false},
		{"", time.Second, "[]", false},
	} {
		e.consumers = nil
		must.Succeed(t, json.Unmarshal([]byte("["+c.consumers+"]"), &e.consumers))
		if got, seen := e.stricterConsumerTimeout(c.warren); briefly(got) != c.want || seen != c.seen {
			t.Errorf("%+v: got %s, %t", c, briefly(got), seen)
		}
	}
}

func TestOnlyStricterSettingsAreNamed(t *testing.T) {
	warren, mechanisms := Limits{Heartbeat: time.Minute, FrameMax: 4096, ChannelMax: 10}, []string{"PLAIN"}
	offer := func(channels uint16, frame uint32, heartbeat uint16, mechanisms ...string) amqpclient.Offer {
		return amqpclient.Offer{ChannelMax: channels, FrameMax: frame, Heartbeat: heartbeat, Mechanisms: mechanisms}
	}
	status := admin.NodeStatus{MemoryLimit: 1000, DiskFreeLimit: 500}
	alarms := func(nodes string) []stricterSetting {
		var old []nodeLimits
		must.Succeed(t, json.Unmarshal([]byte(nodes), &old))
		return stricterAlarms(old, status)
	}
	both := []listener{{"amqp", 5672.0}, {"amqp/ssl", 5671.0}}
	for i, c := range []struct {
		got  []stricterSetting
		want string
	}{
		{warren.stricterThanOffer(offer(10, 4096, 60, "PLAIN"), mechanisms), "[]"},
		{Limits{}.stricterThanOffer(offer(10, 4096, 0), mechanisms), "[]"},
		{warren.stricterThanOffer(offer(11, 4097, 61), mechanisms), "[channel_max 11 10 frame_max 4097 4096 heartbeat 61 60]"},
		{warren.stricterThanOffer(offer(0, 4096, 0, "ANONYMOUS", "EXTERNAL"), mechanisms), "[channel_max 0 10 heartbeat 0 60 auth_mechanisms.2 EXTERNAL missing]"},
		{alarms(`[{"mem_limit":1005,"disk_free_limit":498}, {"mem_limit":9000,"disk_free_limit":1}]`), "[]"},
		{alarms(`[{"mem_limit":2000,"disk_free_limit":0}, {}]`), "[vm_memory_high_watermark.absolute 2000 1000 disk_free_limit.absolute 0 500]"},
		{alarms(`[{}]`), "[]"},
		{stricterListeners(both, []info.Listener{{Protocol: "amqp"}}), "[listeners.ssl.default 5671 missing]"},
		{stricterListeners(both, []info.Listener{{Protocol: "clustering"}}), "[]"},
	} {
		if briefly(c.got) != c.want {
			t.Errorf("case %d: got %s, want %s", i, briefly(c.got), c.want)
		}
	}
}
