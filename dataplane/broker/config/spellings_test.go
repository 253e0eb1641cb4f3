package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// The texts are what Erlang 26 reads from these spellings.
func TestSpellingsOfScalars(t *testing.T) {
	for written, want := range map[string]string{
		"16#fF": "255", "2#1_01": "5", "36#z": "35", "1_000": "1000", "007": "7", "+5": "5", "- 5": "-5", "(5)": "5", "1_0.5e-1": "10.5e-1",
		"$a": "97", `$\n`: "10", "$,": "44", "$%": "37", `$\x{e4}`: "228", `$\^a`: "1", "größe": "größe", "\u00a0a": "a",
		`<<103,117>>`: "gu", `<<"a", $b, "c" "d">>`: "abcd", `<<195,164>>`: "ä", `<<228 / utf8>>`: "ä", `<<"ä"/utf8, 33:8>>`: "ä!",
		`<<<<"a">>/binary>>`: "a", `[$a, 98]`: "ab", `[97 | [98]]`: "ab",
	} {
		if got, err := readTerm(written); err != nil || got.text != want {
			t.Errorf("%s is %q, %v; want %q", written, got.text, err, want)
		}
	}
}

func TestTermsThatNoSettingTakes(t *testing.T) {
	for _, written := range []string{
		"<<5000:64/native>>", "<<1:32/little-signed-integer-unit:1, 2.0/float>>", "<<255>>", "<<0>>", `<<"a"/utf16>>`, "<<1:1>>",
		"fun lists:reverse/1", "fun 'Elixir.A':b/2", "[a | b]", "# {a => fun m:f/0}",
	} {
		c, warnings, err := Parse("f", fmt.Appendf(nil, "[{rabbit, [{tcp_listen_options, [{raw, 6, 18, %s}]}, {channel_max, 7}]}].", written))
		if err != nil || len(warnings) != 1 || c.ChannelMax != 7 {
			t.Errorf("%s in an option without effect: %v, %v", written, warnings, err)
		}
		refused(t, "[{rabbit, [{default_pass, "+written+"}]}].", "default_pass: expected a single value")
	}
}

func TestSpellingsOfSettings(t *testing.T) {
	const ciphers = "ssl_options.ciphers.1 = ECDHE-RSA-AES128-GCM-SHA256\nssl_options.ciphers.2 = AES128-SHA"
	for _, tc := range []struct{ terms, conf string }{
		{`{ssl_options, [{ciphers, [{ecdhe_rsa, aes_128_gcm, aead, sha256}, {rsa, aes_128_cbc, sha}]}]}`, ciphers},
		{`{ssl_options, [{ciphers, [{ecdhe_rsa, aes_128_gcm, null, sha256}, {rsa, aes_128_cbc, sha, default_prf}]}]}`, ciphers},
		{`{ssl_options, [{ciphers, [#{key_exchange => ecdhe_rsa, cipher => aes_128_gcm, mac => aead, prf => sha256}, "AES128-SHA"]}]}`, ciphers},
		{`{ssl_options, [{ciphers, "ECDHE-RSA-AES128-GCM-SHA256:AES128-SHA"}]}`, ciphers},
		{`{ssl_options, [{ciphers, [{any, chacha20_poly1305, aead, sha256}]}]}`, "ssl_options.ciphers.1 = TLS_CHACHA20_POLY1305_SHA256"},
		{`{ssl_options, [{versions, ['tlsv1.2', sslv3]}]}`, "ssl_options.versions.1 = tlsv1.2"},
		{`{ssl_options, [{versions, ['tlsv1.2', tlsv1]}]}`, "ssl_options.versions.1 = tlsv1.2"},
		{`{tcp_listeners, [{{16#fe80,0,0,0,0,0,0,1}, 5_673}]}`, "listeners.tcp.1 = [fe80:0:0:0:0:0:0:1]:5673"},
		{`{tcp_listeners, [80]}`, "listeners.tcp.1 = 80"},
		{`{default_user, [97, 112, 112]}`, "default_user = app"},
		{`{loopback_users, ""}`, "loopback_users = none"},
		{`{load_definitions, none}`, ""},
		{`{heartbeat, 5} | [{channel_max, 16#10}]`, "heartbeat = 5\nchannel_max = 16"},
		{`]}, {rabbitmq_management, [{tcp_config, [{ip, loopback}]}, {load_definitions, none}`, "management.tcp.ip = 127.0.0.1"},
	} {
		got, _, err := Parse("f", []byte("[{rabbit, ["+tc.terms+"]}]."))
		if err != nil {
			t.Errorf("%s: %v", tc.terms, err)
		} else if want := mustParse(t, tc.conf); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", tc.terms, changed(got), changed(want))
		}
	}
}

func TestFaultsOfUnusedSettingsAreWarnings(t *testing.T) {
	const (
		amqps = certAndKey + "listeners.ssl.1 = 5671\n"
		https = certAndKey + "management.ssl.port = 15671\n"
		ldap  = "auth_backends.1.authn = ldap\nauth_backends.1.authz = internal\nauth_ldap.servers.1 = a\n"
		http  = "auth_backends.1 = http\nauth_http.user_path = http://a/user\n"
		oauth = "auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = r\nauth_oauth2.issuer = https://a/\n"
	)
	for _, tc := range []struct{ fault, user, bystander string }{
		{"ssl_options.verify = verify_peer", amqps, https},
		{"ssl_options.verify = verify_peer", certAndKey + "mqtt.listeners.ssl.1 = 8883\n", ""},
		{"ssl_options.fail_if_no_peer_cert = true", amqps, ""},
		{"ssl_options.crl_check = true", amqps, https},
		{"ssl_options.ciphers.1 = DHE-RSA-AES256-SHA", https, ""},
		{"ssl_options.versions.1 = sslv3", amqps, ""},
		{"ssl_options.password = encrypted:x", amqps, ""},
		{"ssl_options.psk_identity = a", amqps, ""},
		{"management.ssl.ciphers.1 = DHE-RSA-AES256-SHA", https, amqps},
		{"auth_ldap.use_ssl = true\nauth_ldap.use_starttls = true", ldap, http},
		{"auth_ldap.user_dn_pattern = cn=admin", ldap, ""},
		{"auth_http.ssl_options.keyfile = k", http, ldap},
		{"auth_oauth2.https.peer_verification = verify_none", oauth, ""},
	} {
		_, warnings, err := Parse("f", []byte(tc.bystander+tc.fault))
		if err != nil || !strings.Contains(fmt.Sprint(warnings), "The node starts all the same") {
			t.Errorf("%q without a user: %v, %v", tc.fault, warnings, err)
		}
		key, _, _ := strings.Cut(tc.fault, ".")
		refused(t, tc.user+tc.fault, key)
	}
}

func TestFileThatIsAnImproperListIsRefused(t *testing.T) {
	refused(t, "[{rabbit, [{default_pass, <<\"p\">>}]} | {kernel, []}].", "expected a comma")
}
