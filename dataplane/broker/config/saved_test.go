package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestOlderKeysOfTheManagementListener(t *testing.T) {
	read := func(text string) Management {
		c, _, err := Parse("f", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return c.Management
	}
	want := read("management.ssl.port = 15671\nmanagement.ssl.certfile = c\nmanagement.ssl.keyfile = k\nmanagement.ssl.versions.1 = tlsv1.3")
	const files = "management.listener.ssl_opts.certfile = c\nmanagement.listener.ssl_opts.keyfile = k\n" +
		"management.listener.ssl_opts.versions.1 = tlsv1.3\n"
	if got := read("management.listener.port = 15671\n" + files + "management.listener.ssl = true"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := read(files + "management.listener.ssl = true"); got.SSL.Port != 15672 || got.TCP.Port != 0 {
		t.Errorf("without a port: %+v", got.HTTP)
	}
	if got := read(files + "management.listener.ssl = false"); got.SSL.Port != 0 || got.TCP.Port != 15672 {
		t.Errorf("without TLS: %+v", got.HTTP)
	}
}

func TestKubernetesWithoutASizeHint(t *testing.T) {
	for node, want := range map[string]string{"r@mq-0.svc": "r@mq-0.svc", "r@mq-2.svc": "r@mq-0.svc r@mq-2.svc"} {
		c, warnings, err := Read(Sources{Node: node, Files: []File{{"f", []byte("cluster_formation.peer_discovery_backend = k8s")}}})
		if err != nil {
			t.Fatal(err)
		}
		var peers []string
		for _, p := range c.Peers {
			peers = append(peers, p.Node)
		}
		if got := strings.Join(peers, " "); got != want || len(warnings) != 1 {
			t.Errorf("%s has the peers %q and the warnings %v, want %q and one", node, got, warnings, want)
		}
	}
}

func TestHTTPBackendWithOnlyAUserPath(t *testing.T) {
	c, warnings, err := Parse("f", []byte("auth_backends.1 = http\nauth_http.user_path = http://auth/user"))
	if err != nil || c.Auth.HTTP.TopicPath != "http://localhost:8000/auth/topic" || len(warnings) != 3 {
		t.Errorf("got %+v, %v, %v", c, warnings, err)
	}
}

func TestInclude(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"main": "heartbeat = 1\nchannel_max = 1\ninclude *.part # in order\nchannel_max = 9", "a.part": "heartbeat = 2", "b.part": "heartbeat = 3\nchannel_max = 3",
		"loop": "include loop", "lacking": "\ninclude absent", "faulty": "include bad", "bad": "\n\nheartbeat = x",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if c, _, err := Load(filepath.Join(dir, "main")); err != nil || c.Heartbeat.Seconds() != 3 || c.ChannelMax != 9 {
		t.Errorf("got %+v, %v", c, err)
	}
	for name, want := range map[string]string{"loop": "includes itself", "lacking": "lacking:2: include absent", "faulty": "bad:3: heartbeat"} {
		if _, _, err := Load(filepath.Join(dir, name)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}

func TestFilesAsWindowsSavesThem(t *testing.T) {
	const text = "# Größe\r\ndefault_user = jürgen\r\nheartbeat = 5\r\n"
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for name, content := range map[string]string{
		"UTF-16": string(wide), "a mark": "\ufeff" + text, "carriage returns": strings.ReplaceAll(text, "\n", ""),
		"a comment in Windows-1252": "default_user = jürgen\nheartbeat = 5 # Gr\xf6\xdfe",
	} {
		if c, _, err := Parse("f", []byte(content)); err != nil || c.DefaultUser != "jürgen" || c.Heartbeat.Seconds() != 5 {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, _, err := Parse("f", []byte("\ndefault_user = j\xfcrgen")); err == nil || !strings.Contains(err.Error(), "f:2: not UTF-8") {
		t.Errorf("a value in Windows-1252: %v", err)
	}
}

// A comment must not swallow the setting after it, whichever way its line ends.
func TestLinesEndAtEitherCharacter(t *testing.T) {
	for _, text := range []string{
		"# a\rheartbeat = 5 # b\r\n# c\nchannel_max = x",
		"% a\r[{rabbit, [{heartbeat, 5}, % b \xf6\r\n% c\n{channel_max, x}]}].",
	} {
		refused(t, text, "f:4: channel_max")
		if c := mustParse(t, strings.NewReplacer("= x", "= 7", ", x", ", 7").Replace(text)); c.Heartbeat.Seconds() != 5 || c.ChannelMax != 7 {
			t.Errorf("%q gives %v", text, changed(c))
		}
	}
}

func TestOtherEncodingsAreNamed(t *testing.T) {
	const unmarked = "UTF-16 without a byte order mark"
	for _, text := range []string{"# a\nheartbeat = 5\n", "% a\n[{rabbit, []}].", "[]."} {
		wide := strings.Join(strings.Split(text, ""), "\x00")
		refused(t, wide+"\x00", unmarked)
		refused(t, "\x00"+wide, unmarked)
	}
	refused(t, "\ndefault_pass = a\x00b", "f:2: the text has a NUL byte")
	refused(t, "[{rabbit,\r[{default_user, <<\"j\xfcrgen\">>}]}].", "f:2: not UTF-8")
}

func TestDoubleQuotesStayAndAreReported(t *testing.T) {
	const hint = "quotation marks are part of the value"
	for _, value := range []string{`"secret"`, "“secret”"} {
		c, warnings, err := Parse("f", []byte("default_user = "+value))
		if err != nil || c.DefaultUser != value || len(warnings) != 1 {
			t.Fatalf("%s: warnings %v, error %v", value, warnings, err)
		}
		if text := warnings[0].Text; !strings.Contains(text, hint) || strings.Contains(text, "secret") {
			t.Errorf("the warning is %q", text)
		}
	}
	if _, _, err := Parse("f", []byte(`heartbeat = "5"`)); err == nil || !strings.Contains(err.Error(), hint) {
		t.Errorf("a number in quotes: %v", err)
	}
	if c, warnings, err := Parse("f", []byte(`default_user = '"a"'`)); err != nil || c.DefaultUser != `"a"` || len(warnings) != 0 {
		t.Errorf("within single quotes: warnings %v, error %v", warnings, err)
	}
}
