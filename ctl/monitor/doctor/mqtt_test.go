package doctor

import (
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestFindingsOfMQTT(t *testing.T) {
	retained := func(count, bytes uint64) func(*Facts) {
		return linkQueue(state.RetainedTable, info.Figures{MessagesReady: count, MessageBytesReady: bytes})
	}
	dropped := func(ago time.Duration) func(*Facts) {
		return reporting(func(r *admin.NodeReport) { r.Status.MQTT.Dropped, r.Status.MQTT.SinceDropped = 1, ago })
	}
	overflowed := func(waiting uint64) func(*Facts) {
		return linkQueue(state.FanOutPrefix+"a", info.Figures{MessagesReady: waiting, Discarded: info.Discards{OverLength: 1}})
	}
	for i, tc := range []struct {
		change func(*Facts)
		want   string
	}{
		{func(f *Facts) { f.SessionQueues = 89 }, ""},
		{func(f *Facts) { f.SessionQueues = 90 }, "note mqtt_session_limit"},
		{func(f *Facts) { f.SessionQueues = 100 }, "critical mqtt_session_limit"},
		{retained(89, 899), ""},
		{retained(90, 90), "note mqtt_retained_limit"},
		{retained(50, 900), "note mqtt_retained_limit"},
		{retained(100, 100), "critical mqtt_retained_limit"},
		{retained(3, 990), "critical mqtt_retained_limit"},
		{dropped(time.Second), "warning mqtt_messages_dropped"},
		{dropped(time.Hour), ""},
		{overflowed(1), "warning mqtt_messages_dropped"},
		{overflowed(0), ""},
	} {
		f := healthy()
		f.Reports["a"] = admin.NodeReport{Status: admin.NodeStatus{
			Running: true, Plugins: []string{info.PluginMQTT}, MQTT: admin.MQTTStatus{SessionLimit: 100, RetainedLimit: 100, RetainedBytes: 1000},
		}}
		tc.change(&f)
		var found []string
		for _, one := range Examine(f).Findings {
			found = append(found, one.Severity+" "+one.Kind)
		}
		if got := strings.Join(found, ", "); got != tc.want {
			t.Errorf("case %d: found %q, want %q", i, got, tc.want)
		}
	}
}
