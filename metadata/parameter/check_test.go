package parameter

import (
	"strings"
	"testing"
)

// The texts are those of RabbitMQ 3.10.8, which lists all faults of a parameter.
func TestCheckTexts(t *testing.T) {
	for _, c := range []struct{ component, value, want string }{
		{"shovel", `{}`, "Must specify 'src-exchange' or 'src-queue'\nKey \"dest-uri\" not found in n\nKey \"src-uri\" not found in n"},
		{"shovel", `{"src-uri":"amqp://","dest-uri":"amqp://x:1","src-queue":"a","src-exchange":"b","bogus":1,"bogus2":"x"}`,
			"Cannot specify 'src-exchange' and 'src-queue'\nUnrecognised terms [{<<\"bogus\">>,1},{<<\"bogus2\">>,<<\"x\">>}] in n"},
		{"shovel", `{"src-uri":7,"dest-uri":"http://x:1","src-queue":7,"ack-mode":"x","reconnect-delay":"a","src-delete-after":"never2",` +
			`"src-prefetch-count":"x","dest-queue":"a","dest-exchange":"b"}`,
			"Cannot specify 'dest-exchange' and 'dest-queue'\n" +
				"\"http://x:1\" not a valid URI: {{unexpected_uri_scheme,\"http\"},\"http://x:1\"}\n" +
				"src-delete-after should be a number greater than or equal to 0, \"never\" or \"queue-length\", actually was <<\"never2\">>\n" +
				"src-prefetch-count should be a number, actually was <<\"x\">>\nsrc-queue should be binary, actually was 7\n" +
				"src-uri should be list, actually was 7\n" +
				"ack-mode should be one of [<<\"no-ack\">>,<<\"on-publish\">>,<<\"on-confirm\">>], actually was <<\"x\">>\n" +
				"reconnect-delay should be a number, actually was <<\"a\">>"},
		{"shovel", `{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q","src-delete-after":5,"ack-mode":"no-ack"}`,
			"Cannot specify 'no-ack' and numerical 'delete-after'"},
		{"shovel", `{"src-protocol":"amqp10","src-uri":"amqp://","src-delete-after":"queue-length","dest-protocol":"amqp10",` +
			`"dest-uri":"amqp://b?sasl=x","dest-address":"q","dest-queue":"q","dest-properties":{"to":1}}`,
			"Unrecognised terms [{<<\"dest-queue\">>,<<\"q\">>}] in n\nto should be binary, actually was 1\n" +
				"\"amqp://b\" not a valid URI: option sasl must be one of plain, anon, external, none\n" +
				"src-delete-after should be a number greater than or equal to 0 or \"never\", actually was <<\"queue-length\">>\n" +
				"Key \"src-address\" not found in n\n\"amqp://\" not a valid URI: amqp10 needs a host; use amqp091 for this cluster"},
		{"shovel", `{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q","dest-unroutable":"drop","ack-mode":"no-ack"}`, ""},
		{"shovel", `{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q","dest-unroutable":"keep","ack-mode":"no-ack"}`,
			"Only the 'ack-mode' 'on-confirm' can keep unroutable messages"},
		{"shovel", `{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q","dest-unroutable":true}`,
			"dest-unroutable should be one of [<<\"keep\">>,<<\"drop\">>], actually was true"},
		{"federation-upstream", `{}`, "Key \"uri\" not found in n"},
		{"federation-upstream", `{"uri":"x","prefetch-count":"a","trust-user-id":4,"bogus":4}`,
			"Unrecognised terms [{<<\"bogus\">>,4}] in n\ntrust-user-id should be boolean, actually was 4\n" +
				"prefetch-count should be a number, actually was <<\"a\">>\n\"x\" not a valid URI: {{unable_to_parse_uri,no_scheme},\"x\"}"},
		{"federation-upstream-set", `[{}]`, "Key \"upstream\" not found in n"},
		{"federation-upstream-set", `[]`, ""},
		{"other", `1`, "component other not found"},
	} {
		_, err := Check(c.component, "n", c.value)
		got := ""
		if err != nil {
			got = strings.TrimSuffix(strings.TrimPrefix(err.Error(), "Validation failed\n\n"), "\n")
		}
		if got != c.want {
			t.Errorf("%s %s\n got %s\nwant %s", c.component, c.value, got, c.want)
		}
	}
}

func TestShovelForRabbitMQLacksOnlyWarrensKey(t *testing.T) {
	got := ShovelForRabbitMQ([]byte(`{"dest-unroutable":"drop","src-delete-after":9007199254740993}`))
	if want := `{"src-delete-after":9007199254740993}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Neither a refusal nor a redacted address tells a password.
func TestPasswordsStayHidden(t *testing.T) {
	for _, address := range []string{
		"http://u:secret@h", "u:secret@h", "amqp://u:secret@h:port/v", "amqp://u:se%zzcret@h", "amqp://u:secret@h/%zz?password=secret", "amqp://u:secret@:5",
	} {
		_, err := Check(ComponentUpstream, "n", `{"uri":"`+address+`"}`)
		if err == nil || strings.Contains(err.Error(), "cret") {
			t.Errorf("%s: %v", address, err)
		}
	}
	u, err := ParseURI("amqps://u:secret@h:1/v%2fw?certfile=x")
	if err != nil || u.Redacted() != "amqps://h:1/v%2fw" || u.VHost != "v/w" || !u.HasVHost || u.IsLocal || u.User != "u" {
		t.Errorf("%+v, %v, %s", u, err, u.Redacted())
	}
	for address, want := range map[string]URI{
		"amqp://": {IsLocal: true}, "amqp:///v": {IsLocal: true, VHost: "v", HasVHost: true},
		"amqp://h/": {HasVHost: true, Host: "h"}, "amqp://h": {Host: "h"},
	} {
		want.text, want.Port = address, "5672"
		if got, err := ParseURI(address); got != want || err != nil {
			t.Errorf("%s: %+v, %v", address, got, err)
		}
	}
}

// A refusal quotes the value that is in the wrong place, and ends up in the log and in the report of an import.
func TestMisplacedValuesAreQuotedWithoutPassword(t *testing.T) {
	for _, address := range []string{"amqp://u:secret@h", "amqp://u:secret/a b@h", "u:secret@h", "amqps://h?password=secret", "amqp://u:secreté@h"} {
		for _, tc := range []struct{ component, value string }{
			{ComponentUpstream, `"URI"`}, {ComponentUpstream, `{"url":"URI"}`}, {ComponentUpstream, `{"uri":{"a":"URI"}}`},
			{ComponentUpstream, `{"uri":[["URI"]]}`}, {ComponentUpstream, `{"uri":"amqp://h","expires":"URI"}`},
			{ComponentUpstream, `{"uri":"amqp://h","Password":"secret"}`}, {ComponentUpstreamSet, `{"uri":"URI"}`},
			{ComponentUpstreamSet, `[{"upstream":"a","uri":"URI"}]`}, {ComponentShovel, `{"src_uri":"URI"}`},
			{ComponentShovel, `{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://","dest-publish-properties":{"uri":"URI"}}`},
		} {
			value := strings.ReplaceAll(tc.value, "URI", address)
			// Text that is not ASCII is quoted as a list of bytes.
			if _, err := Check(tc.component, "n", value); err == nil || strings.Contains(err.Error(), "cret") || strings.Contains(err.Error(), "99,114") {
				t.Errorf("%s %s: %v", tc.component, value, err)
			}
		}
	}
	_, err := Check(ComponentUpstream, "n", `{"uri":"amqp://h","url":"amqp://u:secret@far/v","owner":"ann@example.com"}`)
	if want := `[{<<"owner">>,<<"ann@example.com">>},{<<"url">>,<<"amqp://far/v">>}]`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want the rest of the values: %s", err, want)
	}
}

func TestErrorsQuoteNoPassword(t *testing.T) {
	for _, uri := range []string{"amqp://u:hunter2/x#y@h", "amqp://u:hunter2?x@h", "amqp://u:%hunter2@h", "amqp://u:hunter2 x@h"} {
		if _, err := ParseURI(uri); err == nil || strings.Contains(err.Error(), "hu") {
			t.Errorf("%s: %v", uri, err)
		}
	}
}

func TestUnknownPropertyHasNoEffect(t *testing.T) {
	value, err := Check(ComponentShovel, "n", `{"src-uri":"amqp://","src-queue":"q","dest-protocol":"amqp10",
		"dest-uri":"amqp://b","dest-address":"q","dest-properties":{"subject":"s","key":"value"}}`)
	if notes := IneffectiveWarnings(ComponentShovel, value); err != nil || len(notes) != 1 || !strings.Contains(notes[0], `"key"`) {
		t.Errorf("got %q, %v", notes, err)
	}
}
