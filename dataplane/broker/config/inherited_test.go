package config

import "testing"

func TestHTTPSInheritsTheCertificateOnly(t *testing.T) {
	const node = "ssl_options.certfile = c\nssl_options.keyfile = k\nssl_options.cacertfile = ca\nssl_options.verify = verify_peer\n"
	for lines, want := range map[string]string{
		"management.listener.ssl = true": "c",
		"management.ssl.port = 1":        "c",
		"management.ssl.port = 1\nmanagement.ssl.certfile = own\nmanagement.ssl.keyfile = own": "own",
	} {
		c, _, err := Parse("f", []byte(node+lines))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Management.TLS; got.CertFile != want || got.VerifyPeer {
			t.Errorf("%s: got %+v, want the certificate %s and no check of clients", lines, got, want)
		}
	}
}

func TestDefaultsFromAdvancedConfig(t *testing.T) {
	c, warnings, err := Parse("rabbitmq.config", []byte("[{rabbit, [{default_consumer_prefetch, {true, 7}}, {quorum_cluster_size, 5}]}]."))
	if err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	if c.Prefetch != 7 || !c.GlobalPrefetch || c.QueueTypes.GroupSize != 5 {
		t.Errorf("prefetch %d, global %t, group size %d", c.Prefetch, c.GlobalPrefetch, c.QueueTypes.GroupSize)
	}
}

func TestValuesWithWhichRabbitMQStarts(t *testing.T) {
	for term, warned := range map[string]int{
		"{total_memory_available_override_value, undefined}": 1, `{total_memory_available_override_value, "1.5GB"}`: 1,
		"{default_consumer_prefetch, {false, 100000}}": 1, "{default_consumer_prefetch, 7}": 1, "{quorum_cluster_size, 0}": 1,
		"{quorum_cluster_size, undefined}": 1,
	} {
		if _, warnings, err := Parse("advanced.config", []byte("[{rabbit, ["+term+"]}].")); err != nil || len(warnings) != warned {
			t.Errorf("%s: %v, %v", term, warnings, err)
		}
	}
}

func TestWordsThatSwitchTheConsumerTimeoutOff(t *testing.T) {
	for _, word := range []string{"undefined", "false", "infinity"} {
		arguments := map[string]string{"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-rabbit consumer_timeout " + word}
		for _, from := range []Sources{
			{Getenv: func(name string) string { return arguments[name] }},
			{Files: []File{{"advanced.config", []byte("[{rabbit, [{consumer_timeout, " + word + "}]}].")}}},
		} {
			if c, _, err := Read(from); err != nil || c.ConsumerTimeout != 0 {
				t.Errorf("%s does not switch the timeout off: %v", word, err)
			}
		}
	}
}
