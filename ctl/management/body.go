package management

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"warren/ctl/admin"
	"warren/metadata/base/bounds"
)

// body is the JSON object of a request. Its methods return a *fault for a value of the wrong type; a value that is absent is the zero value.
type body map[string]json.RawMessage

// readBody parses a JSON object. An empty text, null and "undefined" count as an empty object.
func readBody(text []byte) (body, error) {
	text = bytes.TrimSpace(text)
	if len(text) == 0 || string(text) == "null" || string(text) == "undefined" {
		return body{}, nil
	}
	if err := bounds.CheckJSONShape("the request", text); err != nil {
		return nil, badRequest("%v", err)
	}
	var b body
	if err := json.Unmarshal(text, &b); err == nil {
		return b, nil
	}
	var quoted string
	if json.Unmarshal(text, &quoted) == nil {
		return nil, badRequest("invalid payload: the request body JSON-decoded to a string. Is the input doubly-JSON-encoded?")
	}
	return nil, badRequest("not_json")
}

func (b body) has(key string) bool {
	v, ok := b[key]
	return ok && string(v) != "null"
}

// requireKeys returns a fault that names the keys that are absent.
func (b body) requireKeys(keys ...string) error {
	absent := slices.DeleteFunc(keys, func(key string) bool { _, ok := b[key]; return ok })
	if len(absent) == 0 {
		return nil
	}
	for i, key := range absent {
		absent[i] = "{key_missing," + key + "}"
	}
	return badRequest("[%s]", strings.Join(absent, ","))
}

func (b body) text(key string) (text string, err error) {
	if b.has(key) && json.Unmarshal(b[key], &text) != nil {
		return "", badRequest("%s must be a string, not %s", key, b[key])
	}
	return text, nil
}

// flag returns a boolean value. It also accepts the strings "true" and "false", which RabbitMQ's own tool sends.
func (b body) flag(key string) (on bool, err error) {
	if !b.has(key) || json.Unmarshal(b[key], &on) == nil {
		return on, nil
	}
	text, err := b.text(key)
	if err != nil || text != "true" && text != "false" {
		return false, badRequest("%s must be true or false, not %s", key, b[key])
	}
	return text == "true", nil
}

// number returns an integer value. It also accepts digits in a string, which RabbitMQ's own tool sends.
func (b body) number(key string) (n int64, err error) {
	if !b.has(key) || json.Unmarshal(b[key], &n) == nil {
		return n, nil
	}
	text, err := b.text(key)
	if err == nil {
		n, err = strconv.ParseInt(text, 10, 64)
	}
	if err != nil {
		return 0, badRequest("%s must be a whole number, not %s", key, b[key])
	}
	return n, nil
}

// read decodes a value of any other type.
func (b body) read(key string, v any) error {
	if !b.has(key) {
		return nil
	}
	if err := json.Unmarshal(b[key], v); err != nil {
		return badRequest("%s: %v", key, admin.PlainJSON(err))
	}
	return nil
}

// with returns the object as JSON, with entries added or replaced. The entries typically come from the URL path.
func (b body) with(entries map[string]any) (string, error) {
	all := make(map[string]any, len(b)+len(entries))
	for k, v := range b {
		all[k] = v
	}
	for k, v := range entries {
		// JSON would replace the invalid bytes, so that different names collide
		if name, isText := v.(string); isText && !utf8.ValidString(name) {
			return "", badRequest("the %s %q is not UTF-8; encode the path as UTF-8", k, name)
		}
		// Remove keys that differ only in case. Go's decoder also reads "VHost" and "vhoſt" as vhost, so such a key could override the
		// path.
		maps.DeleteFunc(all, func(other string, _ any) bool { return strings.EqualFold(other, k) })
		all[k] = v
	}
	text, err := json.Marshal(all)
	return string(text), err
}
