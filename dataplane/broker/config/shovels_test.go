package config

import (
	"fmt"
	"strings"
	"testing"
)

func parseShovel(settings string) (*Config, error) {
	c, warnings, err := Parse("advanced.config", []byte(`[{rabbitmq_shovel, [{shovels, [{relay, [`+settings+`]}]}]}].`))
	if len(warnings) > 0 && len(c.Shovels) == 0 {
		err = fmt.Errorf("warning: %v", warnings)
	}
	return c, err
}

func TestStaticShovels(t *testing.T) {
	const declarations = `{declarations, [{'exchange.declare', [{exchange, <<"x">>}, {type, <<"fanout">>}, durable]}, 'queue.declare',
		{'queue.bind', [{exchange, <<"x">>}, {queue, <<>>}, {arguments, [{<<"n">>, long, 5}, {<<"s">>, longstr, <<"5">>}]}]}]}`
	const publish = `{publish_properties, [{delivery_mode, 2}, {app_id, <<"7">>}]}, {publish_fields, [{routing_key, <<"k">>}]}, {add_forward_headers, true}`
	for form, settings := range map[string]string{
		"present": `{source, [{protocol, amqp091}, {uris, ["amqp://a", "amqp://b"]}, {queue, <<>>}, {prefetch_count, 10}, ` + declarations + `]},
			{destination, [{uris, ["amqp://"]}, ` + publish + `]}, {ack_mode, on_publish}, {reconnect_delay, 2.5}`,
		"older": `{sources, [{brokers, ["amqp://a", "amqp://b"]}, ` + declarations + `]}, {destinations, [{broker, "amqp://"}]},
			{queue, <<>>}, {prefetch_count, 10}, {ack_mode, on_publish}, {reconnect_delay, 2.5}, ` + publish,
	} {
		c, err := parseShovel(settings)
		if err != nil || len(c.Shovels) != 1 {
			t.Fatalf("%s form: %v", form, err)
		}
		s := c.Shovels[0]
		got := fmt.Sprintln(s.Name, len(s.Source.URIs), s.Prefetch, s.AckMode, s.ReconnectDelay, *s.Destination.Key, s.AddForwardHeaders,
			fmt.Sprintf("%#v", s.Properties["app_id"]), s.Source.Declarations)
		const want = `relay 2 10 on-publish 2.5s k true "7" [{exchange.declare x fanout   false true false false false map[]} ` +
			"{queue.declare  direct   false false false false false map[]} {queue.bind  direct x  false false false false false map[n:5 s:5]}]\n"
		if got != want {
			t.Errorf("%s form:\ngot  %swant %s", form, got, want)
		}
	}
}

func TestStaticShovelMayDropUnroutableMessages(t *testing.T) {
	c, err := parseShovel(`{source, [{uris, ["amqp://"]}, {queue, <<"q">>}]}, {destination, [{uris, ["amqp://"]}, {unroutable, drop}]}`)
	if err != nil || len(c.Shovels) != 1 || !c.Shovels[0].DropUnroutable {
		t.Errorf("got %+v (%v)", c.Shovels, err)
	}
}

func TestBadStaticShovelsAreReported(t *testing.T) {
	const to = `, {destination, [{uris, ["amqp://"]}]}`
	for settings, want := range map[string]string{
		`{source, [{uris, ["amqp://u:secret@a"]}]}` + to:                    "Must specify",
		`{source, [{uris, ["amqp://u:secret@a?x=1"]}, {queue, <<>>}]}` + to: "unknown option",
		`{source, ["amqp://u:secret@a"]}` + to:                              "do not have this setting",
		`{source, [{protocol, amqp10}]}`:                                    "src-address",
		`{source, [{declarations, ['queue.purge']}]}`:                       "a declaration is queue.declare",
		`{source, [{declarations, [{'queue.declare', [{durable, 3}]}]}]}`:   "wrong kind",
		`{source, nothing}`: "expected a list",
	} {
		_, err := parseShovel(settings)
		if got := fmt.Sprint(err); !strings.Contains(got, "shovel 'relay' has no effect") || !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q and no password", settings, got, want)
		}
	}
}

func TestStaticShovelOfAMQP10(t *testing.T) {
	c, err := parseShovel(`{source, [{protocol, amqp10}, {uris, ["amqp://a/shop"]}, {source_address, <<"in">>}]},
		{destination, [{protocol, amqp10}, {uris, ["amqp://u:p@b"]}, {target_address, <<"out">>}, {properties, [{to, <<"t">>}]},
		{application_properties, [{<<"priority">>, <<"1">>}]}, {message_annotations, [{<<"x-k">>, <<"v">>}]}]}`)
	if err != nil {
		t.Fatal(err)
	}
	s := c.Shovels[0]
	from, to := s.Source.URIs[0].Options(), s.Destination.URIs[0].Options()
	got := fmt.Sprintln(s.Source.Address, from.Hostname, from.SASL, s.Destination.Address, to.Hostname, to.SASL, s.Sections)
	if got != "in vhost:shop anon out b plain {map[to:t] map[priority:1] map[x-k:v]}\n" {
		t.Errorf("got %s", got)
	}
}
