package rabbitmqadmin

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// listKinds describes the objects that "list" accepts: their path below /api, and their default columns.
var listKinds = []struct{ name, path, columns string }{
	{"connections", "connections", "name,user,channels"}, {"channels", "channels", "name,user"}, {"consumers", "consumers", ""},
	{"exchanges", "exchanges", "name,type"}, {"queues", "queues", "name,messages"}, {"bindings", "bindings", "source,destination,routing_key"},
	{"users", "users", ""}, {"vhosts", "vhosts", "name,messages"}, {"permissions", "permissions", ""}, {"nodes", "nodes", "name,type,mem_used"},
	{"parameters", "parameters", ""}, {"policies", "policies", ""}, {"operator_policies", "operator-policies", ""}, {"vhost_limits", "vhost-limits", ""},
}

// vhostScopedLists are the lists that --vhost restricts.
var vhostScopedLists = []string{"exchanges", "queues", "bindings", "policies", "operator_policies", "consumers"}

// argument describes a NAME=VALUE argument of a command. defaultValue is JSON; if it is empty, an argument that is not given is omitted.
type argument struct {
	name         string
	needed       bool
	defaultValue string
}

// required returns required arguments with the given names.
func required(names ...string) (all []argument) {
	for _, n := range names {
		all = append(all, argument{n, true, ""})
	}
	return all
}

// optional returns optional arguments, from pairs of a name and a default as JSON.
func optional(namesAndValues ...string) (all []argument) {
	for i := 0; i < len(namesAndValues); i += 2 {
		all = append(all, argument{namesAndValues[i], false, namesAndValues[i+1]})
	}
	return all
}

// objectKinds describes the objects that can be declared and deleted: their path below /api, and the arguments of both commands. deletedBy is nil
// if the name is enough.
var objectKinds = []struct {
	name, path          string
	declared, deletedBy []argument
}{
	{"exchange", "exchanges/{vhost}/{name}", slices.Concat(required("name", "type"), optional("auto_delete", `"false"`, "durable", `"true"`, "internal", `"false"`, "arguments", "{}")), nil},
	{"queue", "queues/{vhost}/{name}", slices.Concat(required("name"), optional("auto_delete", `"false"`, "durable", `"true"`, "arguments", "{}", "node", "", "queue_type", "")), nil},
	{"binding", "bindings/{vhost}/e/{source}/{kind}/{destination}",
		slices.Concat(required("source", "destination"), optional("destination_type", `"queue"`, "routing_key", `""`, "arguments", "{}")),
		slices.Concat(required("source", "destination_type", "destination"), optional("properties_key", `"~"`))},
	{"vhost", "vhosts/{name}", slices.Concat(required("name"), optional("tracing", "")), nil},
	{"user", "users/{name}", slices.Concat(required("name", "tags"), optional("password", "", "password_hash", "", "hashing_algorithm", "")), nil},
	{"permission", "permissions/{vhost}/{user}", required("vhost", "user", "configure", "write", "read"), required("vhost", "user")},
	{"parameter", "parameters/{component}/{vhost}/{name}", required("component", "name", "value"), required("component", "name")},
	{"policy", "policies/{vhost}/{name}", slices.Concat(required("name", "pattern", "definition"), optional("priority", "0", "apply-to", "")), nil},
	{"operator_policy", "operator-policies/{vhost}/{name}", slices.Concat(required("name", "pattern", "definition"), optional("priority", "0", "apply-to", "")), nil},
	{"vhost_limit", "vhost-limits/{vhost}/{name}", required("vhost", "name", "value"), required("vhost", "name")},
}

// jsonArguments lists the arguments whose value the user writes as JSON. All other arguments are strings.
var jsonArguments = []string{"arguments", "value", "definition", "priority", "properties"}

// readArguments reads NAME=VALUE words.
func readArguments(words []string, known []argument) (object, error) {
	given := object{}
	for _, a := range known {
		if a.defaultValue != "" {
			given[a.name] = json.RawMessage(a.defaultValue)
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
		if slices.Contains(jsonArguments, name) {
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
	b, _ := json.Marshal(text) // encoding a string cannot fail
	return b
}

// text returns the value of a string argument.
func (o object) text(name string) string {
	var s string
	_ = json.Unmarshal(o[name], &s) // all arguments outside jsonArguments are strings
	return s
}

// pathOf replaces each {name} in a path with the argument of that name. {kind} becomes the first letter of a binding's destination type,
// and {vhost} defaults to vhost.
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
