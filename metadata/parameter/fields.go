package parameter

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/policy"
)

func decode(text []byte) (any, error) { return policy.DecodeJSON(string(text)) }

// The functions below validate the value of one key of a parameter. Each returns an error text in RabbitMQ's words, or "" if the value is
// valid.

func mismatchText(name, be string, v any) string {
	return fmt.Sprintf("%s should be %s, actually was %s", name, be, quoteTerm(v))
}

func acceptAny(string, any) string { return "" }

func text(name string, v any) string {
	if _, ok := v.(string); !ok {
		return mismatchText(name, "binary", v)
	}
	return ""
}

func boolean(name string, v any) string {
	if _, ok := v.(bool); !ok {
		return mismatchText(name, "boolean", v)
	}
	return ""
}

func number(name string, v any) string {
	if n, ok := jsonNumber(v); !ok || n < 0 {
		return mismatchText(name, "a number", v)
	}
	return ""
}

// jsonNumber returns the value of a JSON number, and false for anything else. Fractions are allowed, because RabbitMQ accepts them.
func jsonNumber(v any) (float64, bool) {
	n, ok := v.(json.Number)
	if !ok {
		return 0, false
	}
	f, err := n.Float64()
	return f, err == nil
}

func oneOf(words ...string) func(string, any) string {
	return func(name string, v any) string {
		if s, ok := v.(string); ok && slices.Contains(words, s) {
			return ""
		}
		quoted := make([]string, len(words))
		for i, w := range words {
			quoted[i] = policy.ErlangTerm(w)
		}
		return mismatchText(name, "one of ["+strings.Join(quoted, ",")+"]", v)
	}
}

func deleteAfter(name string, v any) string {
	if v == "never" || v == "queue-length" {
		return ""
	}
	if n, ok := v.(json.Number); ok {
		if i, err := n.Int64(); err == nil && i >= 0 {
			return ""
		}
	}
	return mismatchText(name, `a number greater than or equal to 0, "never" or "queue-length"`, v)
}

// table accepts a JSON object, or an empty list in place of an empty object.
func table(name string, v any) string {
	if list, ok := v.([]any); ok && len(list) == 0 {
		return ""
	}
	if _, ok := v.(map[string]any); !ok {
		return mismatchText(name, "an object", v)
	}
	return ""
}

// uris accepts an AMQP 0-9-1 URI, or a list of them.
func uris(name string, v any) string { return checkURIs(name, v, false) }

// checkURIs accepts a URI or a list of URIs, with the options of AMQP 1.0 or of AMQP 0-9-1. The error text contains no password.
func checkURIs(name string, v any, ofAMQP10 bool) string {
	list, ok := v.([]any)
	if one, single := v.(string); single {
		list, ok = []any{one}, true
	}
	switch {
	case !ok:
		return mismatchText(name, "list", v)
	case len(list) == 0:
		return name + " should be a URI or a list of URIs, actually was an empty list"
	}
	for _, one := range list {
		address, ok := one.(string)
		if !ok {
			return mismatchText(name, "binary", one)
		}
		u, err := ParseURI(address)
		hidden := Redact(address)
		if err != nil {
			return fmt.Sprintf(`"%s" not a valid URI: {%v,%q}`, hidden, err, hidden)
		}
		u.amqp10 = ofAMQP10
		if ofAMQP10 && u.IsLocal { // the URI names no host, and so means this cluster
			return fmt.Sprintf(`"%s" not a valid URI: amqp10 needs a host; use amqp091 for this cluster`, hidden)
		}
		if err := u.CheckOptions(); err != nil {
			return fmt.Sprintf(`"%s" not a valid URI: %v`, hidden, err)
		}
	}
	return ""
}

// publishProperties maps each property that a shovel may set in its messages to its validator.
var publishProperties = map[string]func(string, any) string{
	"content_type": shortString, "content_encoding": shortString, "headers": table, "delivery_mode": deliveryMode, "priority": octet, "correlation_id": shortString,
	"reply_to": shortString, "expiration": shortString, "message_id": shortString, "timestamp": wholeNumber, "type": shortString, "user_id": shortString, "app_id": shortString,
	"cluster_id": shortString,
}

// shortString accepts a string of at most 255 bytes, which is AMQP's limit for a name, a key or a property.
func shortString(name string, v any) string {
	if s, _ := v.(string); len(s) > 255 {
		return fmt.Sprintf("%s should have at most 255 bytes, actually has %d", name, len(s))
	}
	return text(name, v)
}

func wholeNumber(name string, v any) string {
	if n, ok := v.(json.Number); ok {
		if _, err := n.Int64(); err != nil {
			return mismatchText(name, "a whole number", v)
		}
	}
	return number(name, v)
}

func deliveryMode(name string, v any) string {
	if n, ok := jsonNumber(v); !ok || n != 1 && n != 2 {
		return mismatchText(name, "1 or 2", v)
	}
	return ""
}

func octet(name string, v any) string {
	if n, ok := jsonNumber(v); !ok || n < 0 || n > 255 || n != float64(int(n)) {
		return mismatchText(name, "a number from 0 to 255", v)
	}
	return ""
}

// properties accepts a JSON object whose keys are all in publishProperties, and have valid values.
func properties(name string, v any) string {
	if fault := table(name, v); fault != "" {
		return fault
	}
	object, _ := v.(map[string]any)
	keys := make([]string, 0, len(object))
	for key := range object {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	var unknown []string
	for _, key := range keys {
		check, ok := publishProperties[key]
		if !ok {
			unknown = append(unknown, key)
		} else if fault := check(key, object[key]); fault != "" {
			return fault
		}
	}
	if len(unknown) > 0 {
		return fmt.Sprintf("unrecognised properties, %s", quotePairs(object, unknown))
	}
	return ""
}
