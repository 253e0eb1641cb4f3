package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A rabbitmq.config that has grown since RabbitMQ 3.5.
const handWritten = `% Managed by hand. Don't forget the full stop.
[ {kernel, [{inet_default_connect_options, [{nodelay, true}]}]}
, {ssl, [{versions, ['tlsv1.2']}]}
, {rabbit,
    [ {tcp_listeners, [{"auto", 5672}, {{127,0,0,1}, 5673}, {"::1", 5674, inet6}]}
    , {tcp_listen_options, [binary, {packet, raw}, {linger, {true, 0}}]}
    , {cluster_nodes, {[], disc}}
    , {default_user, <<"ops">>}
    , {default_pass, <<"hunter2">>}
    , {default_permissions, [<<"^amq\.gen">>, <<".*">>, <<"^$">>]}
    , {ssl_cert_login_from, subject_alt_name}
    , {auth_backends, [rabbit_auth_backend_cache]}
    , {log, [{file, [{file, "rabbit.log"}, {date, "$D0"}, {size, 0}, {count, 7}]}]}
    ]}
, {rabbitmq_auth_backend_cache,
    [ {cached_backend, {rabbit_auth_backend_ldap, rabbit_auth_backend_internal}}
    ]}
, {rabbitmq_auth_backend_ldap,
    [ {servers, ["dc2", "dc1"]}
    , {user_dn_pattern, "cn=${username},"
                        "dc=example"}
    , {other_bind, {"cn=reader", "hunter2"}}
    , {tag_queries, [{administrator, {constant, false}}]}
    ]}
, {rabbitmq_management,
    [ {listener, [{port, 8080}, {ip, {127,0,0,1}}]}
    , {max_http_body_size, 1000}
    ]}
, {rabbitmq_shovel, [{shovels, [{out, [{source, [{uris, ["amqp://ops:hunter2@old"]}]}]}]}]}
].
`

func TestHandWrittenTerms(t *testing.T) {
	warned := means(t, func(c *Config) {
		c.Listeners = []Listener{{Host: "", Port: 5672}, {Host: "127.0.0.1", Port: 5673}, {Host: "::1", Port: 5674}}
		c.TCP.Linger = true
		c.DefaultUser, c.DefaultPassword = "ops", "hunter2"
		c.DefaultPermissions = Permissions{"^amq.gen", ".*", "^$"}
		c.CertLogin.From = LoginAlternativeName
		c.Log.File, c.Log.MaxFiles, c.Log.Date = "rabbit.log", 7, "$D0"
		c.Auth.Backends = []AuthBackend{{BackendLDAP, BackendInternal}}
		c.Auth.LDAP.Servers, c.Auth.LDAP.DNPattern = []string{"dc2", "dc1"}, "cn=${username},dc=example"
		c.Auth.LDAP.OtherBind = LDAPBind{DN: "cn=reader", Password: "hunter2"}
		c.Auth.LDAP.TagQueries = []LDAPTagQuery{{"administrator", LDAPQuery{Kind: QueryConstant, Texts: []string{"false"}}}}
		c.Management.TCP, c.Management.MaxBody = Listener{Host: "127.0.0.1", Port: 8080}, 1000
	}, handWritten)
	want := []string{
		"kernel.inet_default_connect_options.nodelay", "ssl", "tcp_listen_options.1", "tcp_listen_options.packet", "log.file.rotation.size",
		"shovel",
	}
	if !slices.Equal(warned, want) {
		t.Errorf("warnings of %q, want %q", warned, want)
	}
}

// A password is what Erlang's file:consult reads.
func TestErlangStrings(t *testing.T) {
	for written, want := range map[string]Secret{
		`"a\.b"`:               "a.b",
		`"\q"`:                 "q",
		`"\ë"`:                 "ë",
		`"\\n"`:                `\n`,
		`"\s\d\e\b\f\v\r\t\n"`: " \x7f\x1b\b\f\v\r\t\n",
		`"\101\60\0"`:          "A0\x00",
		`"\1014"`:              "A4",
		`"\8"`:                 "8",
		`"\x41\xe9"`:           "Aé",
		`"\x{20AC}"`:           "€",
		`"\^a\^Z"`:             "\x01\x1a",
		`"a" "b"`:              "ab",
		`<<"a" "" "b"/utf8>>`:  "ab",
		`[]`:                   "",
	} {
		if got := mustParse(t, "[{rabbit, [{default_pass, "+written+"}]}].").DefaultPassword; got != want {
			t.Errorf("%s reads as %q, want %q", written, string(got), string(want))
		}
	}
}

// A syntax error quotes nothing, so its position has to be exact.
func TestPositionOfSyntaxErrors(t *testing.T) {
	for _, marked := range []string{
		"[{a, []} ☞{b, []}].",
		"[{a, []},\n☞].",
		"% zoë\r\n[{'zoë', [1, 2☞}].",
		"[{a, \"two\nlines\" ☞b}].",
		"[{a,\n\t☞\"open\n}].",
		"[{a, \"one\"\n ☞\"open}].",
		"[{a, 'one' ☞'two'}].",
		"[{a, <<☞b>>}].",
		"[{a, #{b ☞:= 1}}].",
		"[]\n\n☞",
		"[].☞.",
	} {
		before, after, _ := strings.Cut(marked, "☞")
		lines := strings.Split(before, "\n")
		refused(t, before+after, fmt.Sprintf("f:%d: ", len(lines)))
		refused(t, before+after, fmt.Sprintf("(column %d)", len([]rune(lines[len(lines)-1]))+1))
	}
}

// A check that Warren would not make stops the start, under whichever name it is asked for.
func TestProtectionInTermsIsNotDropped(t *testing.T) {
	const oauth2 = "rabbitmq_auth_backend_oauth2"
	for _, tc := range []struct{ application, setting, want string }{
		{"rabbit", `{ssl_options, [{verify_fun, {pins, check}}]}`, "ssl_options.verify_fun: not supported"},
		{"rabbit", `{auth_backends, [rabbit_auth_backend_ldap]}`, "ldap needs auth_ldap.servers.1"},
		{"rabbit", `{tcp_listeners, [{{0,0,0,0,0,0,1}, 5672}]}`, `expected PORT or {"ADDRESS", PORT}`},
		{"rabbitmq_management", `{tcp_config, [{ip, {0,0,0,0,0,0,1}}]}`, "management.tcp.ip: expected a single value"},
		{"rabbitmq_management", `{ssl_config, [{port, 1}, {crl_check, true}]}`, "revocation"},
		{"rabbitmq_management", `{ssl_config, [{ssl_opts, [{verify_fun, {pins, check}}]}]}`, "management.ssl.verify_fun"},
		{"rabbitmq_prometheus", `{ssl_config, [{port, 1}, {ssl_opts, [{crl_check, peer}]}]}`, "revocation"},
		{"rabbitmq_auth_backend_ldap", `{servers, "dc1"}`, "auth_ldap.servers: expected a list"},
		{oauth2, `{key_config, [{crl_check, true}]}`, "revocation"},
		{oauth2, `{key_config, [{hostname_verification, none}]}`, "always checked"},
		{oauth2, `{key_config, [{jwks_url, "http://a"}]}`, "without TLS"},
		{oauth2, `{resource_servers, #{<<"a">> => []}}`, "a resource server has id"},
	} {
		refusedInUse(t, fmt.Sprintf("[{%s, [%s]}].", tc.application, tc.setting), tc.want)
	}
}

// Keys inside the file are not read. A node that would accept no token says so, and a later file can name the keys.
func TestInlineSigningKeys(t *testing.T) {
	const terms = `[
		{rabbit, [{auth_backends, [rabbit_auth_backend_oauth2]}]},
		{rabbitmq_auth_backend_oauth2, [
			{resource_server_id, <<"mq">>},
			{scope_aliases, #{<<"admin">> => [<<"mq.tag:administrator">>]}},
			{key_config, [{signing_keys, #{<<"k">> => {pem, <<"…">>}}}]}]}].`
	refused(t, terms, "auth_oauth2.signing_keys.NAME")
	const key = "auth_oauth2.signing_keys.k = k.pem"
	warned := means(t, as(t, "auth_backends.1 = oauth2", "auth_oauth2.resource_server_id = mq", key), terms, key)
	if !slices.Equal(warned, []string{"auth_oauth2.scope_aliases", "auth_oauth2.signing_keys"}) {
		t.Errorf("warnings of %q", warned)
	}
}

// Brackets in place of braces are a common slip, and never read as a setting.
func TestListsAreNotTuples(t *testing.T) {
	for text, want := range map[string]string{
		`[[rabbit, []]].`:                                  "expected {APPLICATION, [SETTINGS]}",
		`[{rabbit, [[heartbeat, 5]]}].`:                    "expected {SETTING, VALUE}",
		`[{rabbit, [{[heartbeat], 5}]}].`:                  "expected {SETTING, VALUE}",
		`[{rabbit, [{tcp_listeners, [[5672, 5673]]}]}].`:   "expected PORT or",
		`[{rabbit, [{tcp_listeners, [{[1,2,3,4], 1}]}]}].`: "expected PORT or",
	} {
		refused(t, text, want)
	}
}
