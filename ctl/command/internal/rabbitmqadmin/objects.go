package rabbitmqadmin

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// lists are what can be listed: the path below /api, and the columns if none are named.
var lists = []struct{ name, path, columns string }{
	{"connections", "connections", "name,user,channels"}, {"channels", "channels", "name,user"}, {"consumers", "consumers", ""},
	{"exchanges", "exchanges", "name,type"}, {"queues", "queues", "name,messages"}, {"bindings", "bindings", "source,destination,routing_key"},
	{"users", "users", ""}, {"vhosts", "vhosts", "name,messages"}, {"permissions", "permissions", ""}, {"nodes", "nodes", "name,type,mem_used"},
	{"parameters", "parameters", ""}, {"policies", "policies", ""}, {"operator_policies", "operator-policies", ""}, {"vhost_limits", "vhost-limits", ""},
}

// inVHost are the lists that --vhost restricts.
var inVHost = []string{"exchanges", "queues", "bindings", "policies", "operator_policies", "consumers"}

// argument is one that a command takes as NAME=VALUE. usual is its JSON if it is not given; empty: it is left out.
type argument struct {
	name   string
	needed bool
	usual  string
}

// need and may make lists of arguments.
func need(names ...string) (all []argument) {
	for _, n := range names {
		all = append(all, argument{n, true, ""})
	}
	return all
}

func may(namesAndValues ...string) (all []argument) {
	for i := 0; i < len(namesAndValues); i += 2 {
		all = append(all, argument{namesAndValues[i], false, namesAndValues[i+1]})
	}
	return all
}

// kinds are the things that can be declared and deleted. deletedBy is nil if the name is enough.
var kinds = []struct {
	name, path          string
	declared, deletedBy []argument
}{
	{"exchange", "exchanges/{vhost}/{name}", slices.Concat(need("name", "type"), may("auto_delete", `"false"`, "durable", `"true"`, "internal", `"false"`, "arguments", "{}")), nil},
	{"queue", "queues/{vhost}/{name}", slices.Concat(need("name"), may("auto_delete", `"false"`, "durable", `"true"`, "arguments", "{}", "node", "", "queue_type", "")), nil},
	{"binding", "bindings/{vhost}/e/{source}/{kind}/{destination}",
		slices.Concat(need("source", "destination"), may("destination_type", `"queue"`, "routing_key", `""`, "arguments", "{}")),
		slices.Concat(need("source", "destination_type", "destination"), may("properties_key", `"~"`))},
	{"vhost", "vhosts/{name}", slices.Concat(need("name"), may("tracing", "")), nil},
	{"user", "users/{name}", slices.Concat(need("name", "tags"), may("password", "", "password_hash", "", "hashing_algorithm", "")), nil},
	{"permission", "permissions/{vhost}/{user}", need("vhost", "user", "configure", "write", "read"), need("vhost", "user")},
	{"parameter", "parameters/{component}/{vhost}/{name}", need("component", "name", "value"), need("component", "name")},
	{"policy", "policies/{vhost}/{name}", slices.Concat(need("name", "pattern", "definition"), may("priority", "0", "apply-to", "")), nil},
	{"operator_policy", "operator-policies/{vhost}/{name}", slices.Concat(need("name", "pattern", "definition"), may("priority", "0", "apply-to", "")), nil},
	{"vhost_limit", "vhost-limits/{vhost}/{name}", need("vhost", "name", "value"), need("vhost", "name")},
}

// inJSON are the arguments that are written as JSON; all others are texts.
var inJSON = []string{"arguments", "value", "definition", "priority", "properties"}

// readArguments reads NAME=VALUE words.
func readArguments(words []string, known []argument) (object, error) {
	given := object{}
	for _, a := range known {
		if a.usual != "" {
			given[a.name] = json.RawMessage(a.usual)
		}
	}
	for _, word := range words {
		name, value, ok := strings.Cut(word, "=")
		if !ok {
			return nil, usagef("Argument %q not in the name=value format", word)
		}
		if !slices.ContainsFunc(known, func(a argument) bool { return a.name == name }) {
			return nil, usagef("Argument %q is not recognised", name)
		}
		given[name] = quoted(value)
		if slices.Contains(inJSON, name) {
			given[name] = json.RawMessage(value)
			if !json.Valid(given[name]) {
				return nil, fmt.Errorf("*** Could not parse JSON:\n  %s", value)
			}
		}
	}
	for _, a := range known {
		if _, ok := given[a.name]; a.needed && !ok {
			return nil, usagef("mandatory argument %q is required", a.name)
		}
	}
	return given, nil
}

func quoted(text string) json.RawMessage {
	b, _ := json.Marshal(text) // a text always has an encoding
	return b
}

// text is an argument that is one.
func (o object) text(name string) string {
	var s string
	_ = json.Unmarshal(o[name], &s) // all but those in inJSON are texts
	return s
}

// pathOf fills a path in.
func pathOf(path string, given object, vhost string) string {
	var out []string
	for part := range strings.SplitSeq(path, "/") {
		if name, ok := strings.CutPrefix(part, "{"); ok {
			name = strings.TrimSuffix(name, "}")
			switch {
			case name == "kind":
				part = (given.text("destination_type") + "q")[:1]
			case name == "vhost" && given["vhost"] == nil:
				part = url.PathEscape(vhost)
			default:
				part = url.PathEscape(given.text(name))
			}
		}
		out = append(out, part)
	}
	return strings.Join(out, "/")
}
