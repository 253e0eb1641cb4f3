package rabbitmqadmin

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"warren/ctl/command/internal/outfile"
	"warren/dataplane/base/files/textfile"
)

// Run executes the arguments of rabbitmqadmin and returns the exit status: 0, or 1 with the reason on stderr. version is the RabbitMQ
// version with which the tool is compatible.
// nodeFile is a file that belongs to the user of the node on this host, or "".
func Run(args []string, stdin io.Reader, stdout, stderr io.Writer, version, nodeFile string) int {
	text, err := run(args, stdin, stderr, version, nodeFile)
	if err != nil {
		_, _ = fmt.Fprintf(stderr, "%s\n\n", strings.TrimRight(err.Error(), "\n")) // there is nowhere to report a failed write
		return 1
	}
	if text != "" {
		_, _ = fmt.Fprintln(stdout, text)
	}
	return 0
}

// usagef is the error for a command line that is wrong.
func usagef(format string, args ...any) error {
	return fmt.Errorf("\nERROR: "+format+"\n\nrabbitmqadmin --help for help", args...)
}

// tool is the state of one invocation. It has a method for each subcommand, which returns the text to print.
type tool struct {
	*options
	api      *api
	stdin    io.Reader
	nodeFile string // see Run
}

// run parses the command line and runs its subcommand. It returns the text to print.
func run(args []string, stdin io.Reader, stderr io.Writer, version, nodeFile string) (string, error) {
	o, err := readOptions(args)
	if err != nil {
		return "", err
	}
	_, _ = io.WriteString(stderr, o.warning) // there is nowhere to report a failure
	switch {
	case o.flag("version"):
		return "rabbitmqadmin " + version, nil
	case o.flag("help"):
		return "usage: rabbitmqadmin [options] subcommand\n\n" + Help(), nil
	case o.flag("bash-completion"):
		return completion(), nil
	case len(o.words) == 0:
		return "", usagef("Action not specified")
	case o.words[0] == "help":
		return commands(), nil
	}
	t := &tool{options: o, stdin: stdin, nodeFile: nodeFile}
	if t.api, err = newAPI(o); err != nil {
		return "", err
	}
	t.api.warnings = stderr
	action, ok := map[string]func([]string) (string, error){
		"list": t.list, "show": t.show, "declare": t.declare, "delete": t.remove, "close": t.close, "purge": t.purge,
		"export": t.export, "import": t.importDefinitions, "publish": t.publish, "get": t.get,
	}[o.words[0]]
	if !ok {
		return "", usagef("Action %s not understood", o.words[0])
	}
	return action(o.words[1:])
}

// said returns the status message of a change, or no message under --quiet.
func (t *tool) said(text string, err error) (string, error) {
	if t.quiet {
		text = ""
	}
	return text, err
}

// first splits off the word that names the kind of object, such as "queue" in "declare queue".
func first(verb string, words []string) (string, []string, error) {
	if len(words) == 0 {
		return "", nil, usagef("Don't know how to %s None", verb)
	}
	return words[0], words[1:], nil
}

func (t *tool) list(words []string) (string, error) {
	what, columns, err := first("list", words)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(listKinds, func(l struct{ name, path, columns string }) bool { return l.name == what })
	if i < 0 {
		return "", usagef("Don't know how to list %s", what)
	}
	path := listKinds[i].path
	if len(columns) == 0 && listKinds[i].columns != "" && !strings.Contains(t.format, "json") {
		columns = strings.Split(listKinds[i].columns, ",")
	}
	if vhost := *t.text["vhost"]; vhost != "" && slices.Contains(vhostScopedLists, what) {
		path += "/" + url.PathEscape(vhost)
	}
	query := url.Values{}
	if len(columns) > 0 {
		query.Set("columns", strings.Join(columns, ","))
	}
	if t.sort != "" {
		query.Set("sort", t.sort)
	}
	if t.sortReverse {
		query.Set("sort_reverse", "true")
	}
	return t.getAndRender(path+"?"+query.Encode(), columns)
}

func (t *tool) getAndRender(path string, columns []string) (string, error) {
	answer, err := t.api.call("GET", path, "")
	if err != nil {
		return "", err
	}
	return t.render(answer, columns)
}

func (t *tool) show(words []string) (string, error) {
	what, columns, err := first("show", words)
	if err != nil {
		return "", err
	}
	if what != "overview" {
		return "", usagef("Don't know how to show %s", what)
	}
	if len(columns) == 0 && !strings.Contains(t.format, "json") {
		columns = []string{"rabbitmq_version", "cluster_name", "queue_totals.messages", "object_totals.queues"}
	}
	path := "overview"
	if len(columns) > 0 {
		path += "?columns=" + strings.Join(columns, ",")
	}
	answer, err := t.api.call("GET", path, "")
	if err != nil {
		return "", err
	}
	return t.render("["+strings.TrimSpace(answer)+"]", columns)
}

func (t *tool) declare(words []string) (string, error) {
	what, words, err := first("declare", words)
	if err != nil {
		return "", err
	}
	for _, k := range objectKinds {
		if k.name != what {
			continue
		}
		given, err := readArguments(words, k.declared)
		if err != nil {
			return "", err
		}
		if kind := given["queue_type"]; kind != nil {
			delete(given, "queue_type")
			var args object
			if err := json.Unmarshal(given["arguments"], &args); err != nil {
				return "", fmt.Errorf("*** arguments must be an object: %w", err)
			}
			if args == nil { // arguments=null
				args = object{}
			}
			args["x-queue-type"] = kind
			given["arguments"], _ = json.Marshal(args) // it was read from JSON
		}
		verb := "PUT"
		if what == "binding" {
			verb = "POST"
		}
		body, _ := json.Marshal(given) // all values are JSON
		_, err = t.api.call(verb, pathOf(k.path, given, t.declareVHost()), string(body))
		return t.said(what+" declared", err)
	}
	return "", usagef("Don't know how to declare %s", what)
}

func (t *tool) remove(words []string) (string, error) {
	what, words, err := first("delete", words)
	if err != nil {
		return "", err
	}
	for _, k := range objectKinds {
		if k.name != what {
			continue
		}
		by := k.deletedBy
		if by == nil {
			by = required("name")
		}
		given, err := readArguments(words, by)
		if err != nil {
			return "", err
		}
		path := pathOf(k.path, given, t.declareVHost())
		if what == "binding" {
			path += "/" + url.PathEscape(given.text("properties_key"))
		}
		_, err = t.api.call("DELETE", path, "")
		return t.said(what+" deleted", err)
	}
	return "", usagef("Don't know how to delete %s", what)
}

// deleteNamed runs a command such as "purge queue name=…": it sends DELETE to the path of the named object, and returns said as the status
// message.
func (t *tool) deleteNamed(verb, kind string, words []string, path func(name string) string, said string) (string, error) {
	what, words, err := first(verb, words)
	if err != nil {
		return "", err
	}
	if what != kind {
		return "", usagef("Don't know how to %s %s", verb, what)
	}
	given, err := readArguments(words, required("name"))
	if err != nil {
		return "", err
	}
	_, err = t.api.call("DELETE", path(url.PathEscape(given.text("name"))), "")
	return t.said(said, err)
}

func (t *tool) close(words []string) (string, error) {
	return t.deleteNamed("close", "connection", words, func(name string) string { return "connections/" + name }, "connection closed")
}

func (t *tool) purge(words []string) (string, error) {
	return t.deleteNamed("purge", "queue", words, func(name string) string {
		return "queues/" + url.PathEscape(t.declareVHost()) + "/" + name + "/contents"
	}, "queue purged")
}

func (t *tool) definitionsPath() string {
	if vhost := *t.text["vhost"]; vhost != "" {
		return "definitions/" + url.PathEscape(vhost)
	}
	return "definitions"
}

func (t *tool) export(words []string) (string, error) {
	if len(words) != 1 {
		return "", usagef("export needs a file")
	}
	text, err := t.api.call("GET", t.definitionsPath(), "")
	if err == nil {
		err = writeFile(words[0], []byte(text), t.readersOfExport(words[0]))
	}
	return t.said(fmt.Sprintf("Exported definitions for %s to %q", *t.text["host"], words[0]), err)
}

// maxInput is the limit in bytes for a file of definitions or a payload. It is the highest management.http.max_body_size.
const maxInput = 1 << 30

func (t *tool) importDefinitions(words []string) (string, error) {
	if len(words) != 1 {
		return "", usagef("import needs a file")
	}
	text, err := textfile.ReadWithin(words[0], maxInput)
	if err != nil {
		return "", fmt.Errorf("*** %w", err)
	}
	_, err = t.api.call("POST", t.definitionsPath(), string(text))
	return t.said(fmt.Sprintf("Uploaded definitions from %q to %s. The import process may take some time. Consult server logs to track progress.",
		*t.text["host"], words[0]), err) // host and file are swapped, as in RabbitMQ's tool
}

func (t *tool) publish(words []string) (string, error) {
	given, err := readArguments(words, slices.Concat(required("routing_key"),
		optional("payload", "", "properties", "{}", "exchange", `"amq.default"`, "payload_encoding", `"string"`)))
	if err != nil {
		return "", err
	}
	if given["payload"] == nil {
		text, err := textfile.ReadAll(t.stdin, "the input", maxInput)
		if err != nil {
			return "", fmt.Errorf("*** Could not read the payload: %w", err)
		}
		given["payload"] = quoted(string(text))
	}
	body, _ := json.Marshal(given) // all values are JSON
	answer, err := t.api.call("POST", pathOf("exchanges/{vhost}/{exchange}/publish", given, t.declareVHost()), string(body))
	var result struct{ Routed bool }
	if err == nil {
		err = json.Unmarshal([]byte(answer), &result)
	}
	if !result.Routed {
		return t.said("Message published but NOT routed", err)
	}
	return t.said("Message published", err)
}

func (t *tool) get(words []string) (string, error) {
	given, err := readArguments(words, slices.Concat(required("queue"),
		optional("count", `"1"`, "ackmode", `"ack_requeue_true"`, "payload_file", "", "encoding", `"auto"`)))
	if err != nil {
		return "", err
	}
	file := given.text("payload_file")
	delete(given, "payload_file")
	if file != "" && given.text("count") != "1" {
		return "", usagef("payload_file needs count=1")
	}
	body, _ := json.Marshal(given) // all values are JSON
	answer, err := t.api.call("POST", pathOf("queues/{vhost}/{queue}/get", given, t.declareVHost()), string(body))
	if err == nil && file != "" {
		answer, err = savePayload(answer, file)
	}
	if err != nil {
		return "", err
	}
	return t.render(answer, nil)
}

// savePayload writes the payload of the only message of an answer to a file, and returns the rest.
func savePayload(answer, file string) (string, error) {
	var messages []object
	if err := json.Unmarshal([]byte(answer), &messages); err != nil || len(messages) == 0 {
		return answer, err
	}
	m := messages[0]
	payload := []byte(m.text("payload"))
	if m.text("payload_encoding") == "base64" {
		var err error
		if payload, err = base64.StdEncoding.DecodeString(string(payload)); err != nil {
			return "", fmt.Errorf("*** The payload is not base64: %w", err)
		}
	}
	delete(m, "payload")
	rest, err := json.Marshal(messages)
	if err == nil {
		err = writeFile(file, payload, nil)
	}
	return string(rest), err
}

// readersOfExport returns outfile.New.OwnerFrom for exported definitions, which a node on this host may be told to load.
func (t *tool) readersOfExport(path string) []string {
	if base, err := url.Parse(t.api.base); err == nil && (base.Hostname() == "localhost" || net.ParseIP(base.Hostname()).IsLoopback()) {
		return []string{t.nodeFile, filepath.Dir(path)}
	}
	return []string{filepath.Dir(path)}
}

func writeFile(path string, content []byte, ownerFrom []string) error {
	if err := outfile.Write(path, content, outfile.New{Mode: 0o600, OwnerFrom: ownerFrom}); err != nil { // definitions have password hashes
		return fmt.Errorf("*** %w", err)
	}
	return nil
}
