package config

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// prerequisites are the keys that others cannot be set without.
const prerequisites = `
ssl_options.certfile = c
ssl_options.keyfile = k
ssl_options.cacertfile = a
management.ssl.certfile = c
management.ssl.keyfile = k
management.ssl.cacertfile = a
prometheus.ssl.certfile = c
prometheus.ssl.keyfile = k
prometheus.ssl.cacertfile = a
web_stomp.ssl.cacertfile = a
web_mqtt.ssl.cacertfile = a
warren.internode.tls.certfile = c
warren.internode.tls.keyfile = k
warren.internode.tls.cacertfile = a
auth_oauth2.resource_server_id = r
auth_oauth2.issuer = https://a
auth_ldap.ssl_options.certfile = c
auth_http.ssl_options.certfile = c
warren.crl.fetch_timeout = 1s
definitions.import_backend = https
definitions.https.url = https://a
definitions.tls.certfile = c
`

// samples returns, for every key that Settings shows, the settings that it accepts of a mix of values. A new key joins the tests below
// by itself.
func samples(t *testing.T) (all [][]Setting) {
	values := []string{
		"7", "20", "4999", "2000000", "0.25", "true", "false", "none", "1200ms", "127.0.0.1:7", "[::1]:8", "127.0.0.1", "/a", "/", " a # b", "zoë's",
		"https://a/${username}", "a=b", "a@b", "json", "post", "debug", "random", "verify_peer", "common_name", "email", "internal", "oauth2", "PLAIN",
		"tlsv1.2", "tlsv1.3", "ECDHE-RSA-AES128-GCM-SHA256", "ES256", "pause_minority", "quorum", "streams", "always",
		"administrator", "infinity", "undefined",
		"rabbit_password_hashing_md5", ValidatorNone, "anon", `{exists, "cn=${vhost}"}`, "[{a, {constant, true}}]",
		"9000", "$D0", "tcp", "rfc5424", "local0", "binary", "https://*.a", "idp_initiated",
	}
	for _, k := range keys() {
		if k.show == nil {
			continue
		}
		var accepted []Setting
		for i, value := range values {
			p := &parser{c: Default(), plainPortGiven: map[*HTTP]bool{}}
			if k.set(p, "1", value) == nil && len(p.warnings) == 0 {
				accepted = append(accepted, Setting{strings.ReplaceAll(k.name, "*", []string{"2", "10", `a\.b`}[i%3]), value})
			}
		}
		if len(accepted) == 0 {
			t.Fatalf("%s takes none of the values; add one", k.name)
		}
		all = append(all, accepted)
	}
	return all
}

// randomFiles calls check with files of a dozen keys that make a valid configuration together with prerequisites.
func randomFiles(t *testing.T, count int, check func(lines []Setting, c *Config)) {
	all, r, valid := samples(t), rand.New(rand.NewPCG(uint64(count), 0)), 0
	for range count {
		var lines []Setting
		for _, i := range r.Perm(len(all))[:12] {
			lines = append(lines, all[i][r.IntN(len(all[i]))])
		}
		if c, err := readAll(nil, fileOf(lines...)); err == nil {
			valid++
			check(lines, c)
		}
	}
	if valid < count/4 {
		t.Errorf("only %d of %d files are valid", valid, count)
	}
}

func fileOf(lines ...Setting) File {
	return File{"f", []byte(strings.Join(texts(lines), "\n"))}
}

func readAll(getenv func(string) string, files ...File) (*Config, error) {
	c, _, err := Read(Sources{Files: append([]File{{"base", []byte(prerequisites)}}, files...), Getenv: getenv})
	return c, err
}

func readsAs(t *testing.T, want *Config, getenv func(string) string, files ...File) {
	t.Helper()
	got, err := readAll(getenv, files...)
	if err != nil {
		t.Fatalf("%s: %v", files, err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s\ngot  %v\nwant %v", files, changed(got), changed(want))
	}
}

// It makes no difference how lines are spread over conf.d, or whether a file is read twice.
func TestSplitAndRepeatedFiles(t *testing.T) {
	randomFiles(t, 60, func(lines []Setting, c *Config) {
		readsAs(t, c, nil, fileOf(lines[:5]...), fileOf(), fileOf(lines[5:]...))
		readsAs(t, c, nil, fileOf(lines...), fileOf(lines...))
	})
}

// Every value may come from the environment.
func TestValuesFromTheEnvironment(t *testing.T) {
	randomFiles(t, 61, func(lines []Setting, c *Config) {
		var variables []string
		for i := range lines {
			variables = append(variables, fmt.Sprint("V", i), lines[i].Value)
			lines[i].Value = fmt.Sprintf("$(V%d)", i)
		}
		readsAs(t, c, environment(variables...), fileOf(lines...))
	})
}

// Every plain key can be written in Erlang's terms, by nesting its parts.
func TestEveryKeyAsATerm(t *testing.T) {
	ownForm := []string{"auth_backends", "loopback_users", "default_user_tags", "default_permissions", "vm_memory_high_watermark", "disk_free_limit"}
	for _, settings := range samples(t) {
		parts, term := splitKey(settings[0].Key), strconv.Quote(settings[0].Value)
		want, err := readAll(nil, fileOf(settings[0]))
		if err != nil || slices.Contains(ownForm, parts[0]) {
			continue
		}
		for _, part := range slices.Backward(parts) {
			term = fmt.Sprintf("[{'%s', %s}]", part, term)
		}
		readsAs(t, want, nil, File{"advanced.config", []byte("[{rabbit, " + term + "}].")})
	}
}

// randomTerm writes a term with white space and comments wherever they may stand, and returns what it means.
func randomTerm(r *rand.Rand, b *strings.Builder, depth int) term {
	space := func() { b.WriteString([]string{"", " ", "\r\n\t", "% ]}\"'.\n"}[r.IntN(4)]) }
	space()
	defer space()
	t := term{line: 1 + strings.Count(b.String(), "\n"), kind: scalarTerm}
	if depth == 0 || r.IntN(4) == 0 {
		scalars := [][2]string{
			{"aZ_9@h.example", "aZ_9@h.example"}, {"-1.5e+3", "-1.5e+3"}, {`""`, ""}, {"<< >>", ""}, {`<<"%]">>`, "%]"}, {`"\\"`, `\`},
			{`"a\"b"`, `a"b`}, {`'a"b'`, `a"b`}, {`'"\''`, `"'`}, {`"\\'"`, `\'`}, {"\"a\n\\tb\"", "a\n\tb"}, {`<<"ë"/utf8>>`, "ë"},
		}
		s := scalars[r.IntN(len(scalars))]
		b.WriteString(s[0])
		t.text, t.quoted = s[1], s[0][0] == '"'
		return t
	}
	t.kind = []termKind{listTerm, tupleTerm}[r.IntN(2)]
	brackets := map[termKind]string{listTerm: "[]", tupleTerm: "{}"}[t.kind]
	b.WriteByte(brackets[0])
	for i := range r.IntN(4) {
		if i > 0 {
			b.WriteByte(',')
		}
		t.list = append(t.list, randomTerm(r, b, depth-1))
	}
	b.WriteByte(brackets[1])
	return t
}

// Terms are read as they were written, each with its line.
func TestRandomTerms(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for range 500 {
		var b strings.Builder
		want := randomTerm(r, &b, 4)
		if got, _, err := readTerms([]byte(b.String() + ".")); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q\ngot  %+v, %v\nwant %+v", &b, got, err, want)
		}
	}
}

// Settings with a form of their own survive a value of any shape, and say where it is if they refuse it.
func TestRandomShapes(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 0))
	for _, name := range []string{"tcp_listeners", "disk_free_limit", "auth_backends", "loopback_users", "default_permissions", "cluster_nodes"} {
		for range 40 {
			var b strings.Builder
			randomTerm(r, &b, 2)
			_, _, err := Parse("f", fmt.Appendf(nil, "[{rabbit, [{%s, %s}]}].", name, &b))
			if at, ok := errors.AsType[*Error](err); err != nil && (!ok || at.Line == 0) {
				t.Errorf("%s, %s: %v", name, &b, err)
			}
		}
	}
}
