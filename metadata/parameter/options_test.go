package parameter

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestSettingsWorkOrAreRefused(t *testing.T) {
	for settings, want := range map[string]string{
		`"uri":"amqps://h?verify=verify_none&depth=2&password=secret&certfile=c&heartbeat=0&auth_mechanism=external&frame_max=0"`: "<nil>",
		`"uri":"amqps://h?verify=secret"`:                             "verify must be one of verify_peer, verify_none",
		`"uri":"amqps://h?secret=1"`:                                  "unknown option",
		`"uri":"amqps://h?keyfile=k"`:                                 "keyfile needs certfile",
		`"uri":"amqp://h?cacertfile=c"`:                               "cacertfile needs the scheme amqps",
		`"uri":"amqp://h?heartbeat=secret"`:                           "heartbeat must be a number from 0 to 65535",
		`"uri":"amqp://h?frame_max=100"`:                              "frame_max must be a number from 4096",
		`"uri":"amqp://h?auth_mechanism=crdemo"`:                      "auth_mechanism must be one of",
		`"uri":"amqp://?heartbeat=5"`:                                 "heartbeat needs a host",
		`"uri":"amqp://h","queue-type":"stream"`:                      "queue-type should be one of",
		`"uri":"amqp://h","resource-cleanup-mode":"later"`:            "resource-cleanup-mode should be one of",
		`"uri":"amqp://h","channel-use-mode":"two"`:                   "channel-use-mode should be one of",
		`"uri":"amqp://h","queue":"` + strings.Repeat("q", 256) + `"`: "at most 255 bytes",
	} {
		_, err := Check(ComponentUpstream, "u", "{"+settings+"}")
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%.60s: got %q, want %q and no value", settings, got, want)
		}
	}
}

// What an earlier release has stored is still read, and its unusable options leave the defaults.
func TestStoredOptionsAreRead(t *testing.T) {
	u, err := ParseUpstream("u", `{"uri":"amqps://h?colour=red&verify=no&heartbeat=3","queue-type":"any"}`, "")
	if err != nil {
		t.Fatal(err)
	}
	if o := u.URIs[0].Options(); o.SkipVerify || o.Heartbeat.Seconds() != 3 || o.ServerName != "h" || u.QueueArgs["x-queue-type"] != nil {
		t.Errorf("options %+v, arguments %v", o, u.QueueArgs)
	}
}

func TestOptionsOfAMQP10(t *testing.T) {
	options := func(text string) (Options, error) {
		u, err := ParseURI(text)
		u.amqp10 = true
		if err != nil {
			t.Fatal(err)
		}
		return u.options()
	}
	o, err := options("amqps://:token@h?versions=tlsv1.1,tlsv1.2&heartbeat=5")
	if err != nil || o.SASL != "plain" || o.IdleTimeout != 10*time.Second || len(o.TLSVersions) != 2 {
		t.Errorf("got %+v, %v", o, err)
	}
	for _, text := range []string{"amqps://h?versions=tlsv1.1", "amqp://h?versions=tlsv1.2"} {
		if _, err := options(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
