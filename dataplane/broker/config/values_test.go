package config

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
)

// As in RabbitMQ, MB is a power of ten, and M alone a power of two.
func TestParseBytes(t *testing.T) {
	for text, want := range map[string]uint64{
		"0": 0, "3k": 3 << 10, "3kB": 3e3, "3KiB": 3 << 10, "3M": 3 << 20, "3Mi": 3 << 20, "3 mb": 3e6, "3G": 3 << 30, "3Gi": 3 << 30,
		"3GB": 3e9, "3TB": 3e12, "16777215TiB": 1<<64 - 1<<40,
	} {
		if got, err := ParseBytes(text); got != want || err != nil {
			t.Errorf("%s is %d, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "MB", "-1", "1.5GB", "1e6", "3 bytes", "16777216TiB", "18446744073709551616"} {
		if got, err := ParseBytes(text); err == nil {
			t.Errorf("%q is %d", text, got)
		}
	}
}

// The first and the last value of each range are taken, and their neighbours are not.
func TestRanges(t *testing.T) {
	for _, tc := range []struct{ key, taken, refused string }{
		{"frame_max", "0 4096 67108864", "1 4095 67108865"},
		{"channel_max", "0 65535", "65536"},
		{"heartbeat", "0 65535", "65536"},
		{"listeners.tcp.1", "0 1 65535 [::]:1", "-1 65536 a:b:1 a:"},
		{"vm_memory_high_watermark.relative", "0 0.001 1", "-0.1 1.001 NaN Inf"},
		{"warren.lease", "1s 1000001us 24h", "999ms 24h1s -1s"}, // twice the interval of heartbeats at least
		{"warren.unreachable_after", "1s", "999ms"},
		{"warren.heartbeat_interval", "10ms 1500ms", "9ms 1501ms"},
		{"warren.debug.listen", "localhost:1 [::1]:1 127.9.9.9:1", "1 0.0.0.0:1 [::]:1 localhost.example:1 localhost"},
		{"warren.internode.address", "a:1 ::1:1", "1 :1 a"},
		{"cluster_formation.classic_config.nodes.1", "a@b", "a a@ @b a@b@c ../a@b"},
		{"cluster_formation.target_cluster_size_hint", "1 64", "0 65"},
	} {
		for value := range strings.FieldsSeq(tc.taken) {
			checkSettings(t, mustParse(t, tc.key+" = "+value))
		}
		for value := range strings.FieldsSeq(tc.refused) {
			refused(t, tc.key+" = "+value, tc.key)
		}
	}
}

func TestParseNodeMap(t *testing.T) {
	got, err := ParseNodeMap("a@1=b@1, a@2=b@2 a@3=b@1,")
	if want := map[string]string{"a@1": "b@1", "a@2": "b@2", "a@3": "b@1"}; err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, text := range []string{"a@1", "a@1=", "=b@1", "a@1 = b@1"} {
		refused(t, "warren.load_definitions.map_nodes = "+text, "write OLD=NEW")
	}
}

func TestFilesFromWindows(t *testing.T) {
	for _, text := range []string{"\ufeff# a\r\nchannel_max = '7'\r\n", "\ufeff% a\r\n[{rabbit,\r\n[{channel_max, 7}]}].\r\n"} {
		if c := mustParse(t, text); c.ChannelMax != 7 {
			t.Errorf("%q: channel_max is %d", text, c.ChannelMax)
		}
	}
}

// Whatever a file holds, its faults fit a line of the log.
func TestFaultsAreShort(t *testing.T) {
	long := "x" + strings.Repeat("ä", maxValue/3)
	for _, text := range []string{
		long, long + " = 1", "heartbeat = " + long, "default_user = '" + long, "default_user = $(" + long + ")", "[" + long,
		"default_queue_type = " + long, "default_user = " + long + "\ndefault_pass = $(default_user)$(default_user)",
	} {
		_, _, err := Parse("f", []byte(text))
		var at *Error
		if !errors.As(err, &at) || at.Line == 0 || len(err.Error()) > 300 || strings.Contains(err.Error(), `\x`) {
			t.Errorf("%s: %.400v", clip(text), err)
		}
	}
}

func ExampleParse() {
	_, _, err := Parse("rabbitmq.conf", []byte("hartbeat = 30\nchannel_max = many"))
	fmt.Println(err)
	// Output:
	// rabbitmq.conf:1: unknown key "hartbeat"; did you mean "heartbeat"?
	// rabbitmq.conf:2: channel_max: "many" is not a number between 0 and 65535
}

// Quotes protect a # and spaces, and a comment may follow them. A key may end in a backslash.
func TestLines(t *testing.T) {
	for text, want := range map[string]Setting{
		"a = ' b#c '  # d": {"a", " b#c "},
		"a=''#":            {"a", ""},
		"a = b = c'd#e":    {"a", "b = c'd"},
		`a\ = b`:           {`a\`, "b"},
	} {
		if got, _, err := parseLine(text); got != want || err != nil {
			t.Errorf("%s: %#v, %v", text, got, err)
		}
	}
}
