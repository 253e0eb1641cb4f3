package rabbitmqadmin

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// node notes what it is asked, and answers with some queues, messages or nothing.
func node(t *testing.T) (uri string, asked *[]string) {
	t.Helper()
	asked = new([]string)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		*asked = append(*asked, strings.TrimSpace(fmt.Sprint(r.Method, " ", r.URL.EscapedPath(), strings.TrimSuffix("?"+r.URL.RawQuery, "?"), " ", string(body))))
		switch {
		case strings.HasSuffix(r.URL.Path, "/bad"):
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"error":"bad_request","reason":"it is bad"}`)
		case strings.HasSuffix(r.URL.Path, "/get"):
			_, _ = io.WriteString(w, `[{"payload":"aGk=","payload_encoding":"base64","routing_key":"k"}]`)
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `[{"name":"a","messages":5,"durable":true,"arguments":{"x":[1,{"y":"z, z"}]},"d":{"rate":0.5}},{"name":"long name","messages":0,"policy":null}]`)
		case r.Method == http.MethodPost:
			_, _ = io.WriteString(w, `{"routed":true}`)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL, asked
}

func TestOutput(t *testing.T) {
	uri, asked := node(t)
	for line, want := range map[string]string{
		"list queues":                               "+-----------+----------+\n|   name    | messages |\n+-----------+----------+\n| a         | 5        |\n| long name | 0        |\n+-----------+----------+",
		"-f tsv list queues a d.rate name":          "a\td.rate\tname\n\t0.5\ta\n\t\tlong name",
		"-f kvp list queues name durable arguments": "name=\"a\" durable=\"True\" arguments=\"{\"x\": [1, {\"y\": \"z, z\"}]}\"\nname=\"long name\" durable=\"\" arguments=\"\"",
		"-q -f tsv list queues name":                "a\nlong name",
		"-f bash list queues":                       "a long name",
		"-f long list queues name":                  "\n" + strings.Repeat("-", 80) + "\n\nname: a\n\n" + strings.Repeat("-", 80) + "\n\nname: long name\n\n" + strings.Repeat("-", 80) + "\n",
		"purge queue name=a/b":                      "queue purged",
		"-q purge queue name=a":                     "",
		"publish routing_key=a":                     "Message published",
		"declare queue name=a":                      "queue declared",
		"get queue=q payload_file=" + filepath.Join(t.TempDir(), "payload"): "+------------------+-------------+\n",
	} {
		var out, errs strings.Builder
		status := Run(append([]string{"-U", uri}, strings.Fields(line)...), strings.NewReader("stdin"), &out, &errs, "3.13.7", "")
		if got := strings.TrimSuffix(out.String(), "\n"); status != 0 || got != want && !(strings.HasPrefix(line, "get") && got != "") {
			t.Errorf("%s: status %d %s\n%q, want\n%q", line, status, errs.String(), got, want)
		}
	}
	for _, want := range []string{
		"GET /api/queues?columns=name%2Cmessages", "DELETE /api/queues/%2F/a%2Fb/contents",
		`POST /api/exchanges/%2F/amq.default/publish {"exchange":"amq.default","payload":"stdin","payload_encoding":"string","properties":{},"routing_key":"a"}`,
		`PUT /api/queues/%2F/a {"arguments":{},"auto_delete":"false","durable":"true","name":"a"}`,
	} {
		if !strings.Contains("\n"+strings.Join(*asked, "\n")+"\n", "\n"+want+"\n") {
			t.Errorf("%s is not among\n%s", want, strings.Join(*asked, "\n"))
		}
	}
}

func TestFailures(t *testing.T) {
	uri, _ := node(t)
	for line, want := range map[string]string{
		"": "ERROR: Action not specified", "x": "ERROR: Action x not understood", "list": "Don't know how to list None", "list x": "Don't know how to list x",
		"declare queue": `mandatory argument "name" is required`, "declare queue a": `Argument "a" not in the name=value format`,
		"declare queue a=b": `Argument "a" is not recognised`, "declare queue name=a arguments={": "*** Could not parse JSON:\n  {",
		"declare queue name=a arguments=1 queue_type=classic": "arguments must be an object", "declare queue name=bad": "*** it is bad",
		"declare queue name=bad arguments=null queue_type=classic": "*** it is bad", "--colour red": "unknown flag: --colour",
		"-f xml list queues": "format must be one of", "-c /none list queues": "*** Could not read /none", "-t x list queues": "invalid argument",
		"-U http://127.0.0.1:1 list queues": "*** Could not connect", "import /none": "no such file", "export": "export needs a file",
	} {
		var out, errs strings.Builder
		if status := Run(append([]string{"-U", uri}, strings.Fields(line)...), strings.NewReader(""), &out, &errs, "", ""); status != 1 || !strings.Contains(errs.String(), want) {
			t.Errorf("%s: status %d, %s, want %s", line, status, errs.String(), want)
		}
	}
}

func TestConfigurationFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "conf")
	text := "[default]\nhostname = a # the first\n[b]\nhostname = b\nport = 5\nusername = u#1\nssl = True\ndeclare_vhost = dv\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"":               "http://a:15672 guest /",
		"-N b":           "https://b:5 u#1 dv",
		"-N b -u x -P 7": "https://b:7 x dv",
	} {
		o, err := readOptions(append(strings.Fields(line), "-c", file))
		if err != nil {
			t.Fatal(err)
		}
		a, err := newAPI(o)
		if err != nil {
			t.Fatal(err)
		}
		if got := a.base + " " + a.user + " " + o.declareVHost(); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	if _, err := readOptions([]string{"-c", file, "-N", "c"}); err == nil || !strings.Contains(err.Error(), "has no section c") {
		t.Errorf("an unknown section: %v", err)
	}
}

func TestConfigurationFileAsEditorsSaveIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "conf")
	for text, fault := range map[string]string{
		"\ufeff[default]\r# \xf6\rusername = u\r": "", "[default]\nusername = \xf6": "not UTF-8", "[\x00d\x00": "NUL",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		o, err := readOptions([]string{"-c", file})
		if (err == nil) != (fault == "") || !strings.Contains(fmt.Sprint(err), fault) || (err == nil && *o.text["username"] != "u") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
