package redact

import (
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
)

// check takes pairs of input and output, in which # stands for Hidden; an empty output means that nothing changes.
func check(t *testing.T, hide func(string) string, cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		want := strings.ReplaceAll(c[1], "#", Hidden)
		if want == "" {
			want = c[0]
		}
		if got := hide(c[0]); got != want {
			t.Errorf("%s\n got %s\nwant %s", c[0], got, want)
		}
		if again := hide(want); again != want {
			t.Errorf("%s became %s", want, again)
		}
	}
}

func TestText(t *testing.T) {
	check(t, Text, [][2]string{
		{"dial amqp://u:p@ss@h:5672/v: refused", "dial amqp://u:#@h:5672/v: refused"},
		{`["amqp://a:b@h","amqps:\/\/:d@i"]`, `["amqp://a:#@h","amqps:\/\/:#@i"]`},
		{`Get "https://h/?a=1&access_token=x&b=2": EOF`, `Get "https://h/?#": EOF`},
		{"amqps://h/?a=1&access_token=x&b=2", "amqps://h/?a=1&access_token=#&b=2"},
		{`{"e":"Get \"HTTP:\/\/h\/u?key=x\u0026code=y\": EOF\nnext"}`, `{"e":"Get \"HTTP:\/\/h\/u?#\": EOF\nnext"}`},
		{"https://x@h/user?y is down", "https://#@h/user?# is down"},
		{`{"u":"amqps://h?password=x\u0026depth=1"}`, `{"u":"amqps://h?password=#\u0026depth=1"}`},
		{`user=a password="b c" n=1`, `user=a password=# n=1`},
		{`{"password_hash": "a\"b","n":"c"}`, `{"password_hash": "#","n":"c"}`},
		{`{"v":"{\"api-key\":\"x\",\"n\":1}"}`, `{"v":"{\"api-key\":\"#\",\"n\":1}"}`},
		{`[{"x-token","abc"}] [{<<"secret">>,longstr,<<"abc">>}]`, `[{"x-token","#"}] [{<<"secret">>,longstr,<<"#">>}]`},
		{`[["token","longstr","abc"]]`, `[["token","longstr","#"]]`},
		{"user eyJhbGciOiJIUzI1NiJ9.eyJhIjoxfQ.c2ln refused", "user # refused"},
		{"http://h:15672/api/nodes/rabbit@h amqp://guest@h"},
		{`{"name":"token","type":"direct"}`},
		{"wrong password: bypass=1 cookie_file=/a routing_key=b"},
	})
}

func TestURI(t *testing.T) {
	check(t, URI, [][2]string{
		{"amqp://u:a b/c?d\"@h/v", "amqp://u:#@h/v"},
		{"amqps://u:p@h?password=a @b&depth=2", "amqps://u:#@h?password=#&depth=2"},
		{"amqps://h:5671?password=a@b", "amqps://h:5671?password=#"},
		{"https://u:p@h/user?key=x&realm=y", "https://u:#@h/user?#"},
		{"amqp://"}, {"amqp://u@h:1/%2f?heartbeat=5"},
	})
}

func TestJSON(t *testing.T) {
	check(t, JSON, [][2]string{
		{`{"uri": ["amqp:\/\/u:p\u0040h", "amqp://"], "n": 1.50}`, `{"uri": ["amqp://u:#@h", "amqp://"], "n": 1.50}`},
		{`{"credentials":{"a":[1]},"b":{"Password":12},"token":null}`, `{"credentials":"#","b":{"Password":"#"},"token":null}`},
		{`[{"secret":"a"},"b"]`, `[{"secret":"#"},"b"]`},
		{`{"uri":"amqp://u:p@h"`, `{"uri":"amqp://u:#@h"`},
	})
}

func TestVariable(t *testing.T) {
	check(t, Variable, [][2]string{
		{"RABBITMQ_DEFAULT_PASS=a b", "RABBITMQ_DEFAULT_PASS=#"},
		{"RABBITMQ_ERLANG_COOKIE=a", "RABBITMQ_ERLANG_COOKIE=#"},
		{`ERL_ARGS=+P 1 -setcookie a -rabbit default_pass <<"b">>`, "ERL_ARGS=+P 1 -setcookie # -rabbit default_pass #"},
		{"HTTPS_PROXY=http://u:p@h", "HTTPS_PROXY=http://u:#@h"},
		{"RABBITMQ_NODENAME=rabbit@h"},
	})
}

func TestLog(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{ReplaceAttr: Attr}))
	log.With("token", "hunter2").Warn("amqp://u:hunter2@h", "error", errors.New("x amqp://u:hunter2@h"), "nodes", []string{"a@h"})
	if got := out.String(); strings.Contains(got, "hunter2") || !strings.Contains(got, `"nodes":["a@h"]`) {
		t.Error(got)
	}
}

func TestWriterSeesSecretsAcrossWrites(t *testing.T) {
	var out strings.Builder
	w := NewWriter(&out)
	for _, b := range []byte("a amqp://u:p@h\nb token=c") {
		if _, err := w.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Flush(); err != nil || out.String() != "a amqp://u:(hidden)@h\nb token=(hidden)" {
		t.Errorf("%q, %v", out.String(), err)
	}
}

func FuzzJSONStaysJSON(f *testing.F) {
	f.Add(`{"a":["amqp://u:p@h?password=\"x"],"token":{"b":1}}`)
	f.Fuzz(func(t *testing.T, document string) {
		if shown := JSON(document); json.Valid([]byte(document)) && !json.Valid([]byte(shown)) {
			t.Errorf("%s became %s", document, shown)
		}
	})
}
