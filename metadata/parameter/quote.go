package parameter

import (
	"strings"

	"warren/metadata/policy"
)

// This file quotes the values of a parameter in its refusal. Any value may be a URI with a password that stands under the wrong key.

// quoteTerm formats a decoded JSON value as RabbitMQ's error messages show it, but without passwords.
func quoteTerm(v any) string { return policy.ErlangTerm(withoutPasswords(v)) }

// quotePairs is quoteTerm for some keys of an object, with their values.
func quotePairs(object map[string]any, keys []string) string {
	return policy.ErlangPairs(withoutPasswords(object).(map[string]any), keys)
}

// withoutPasswords returns a copy of a decoded JSON value in which the URIs are redacted, and the values of keys for passwords are hidden.
func withoutPasswords(v any) any {
	switch v := v.(type) {
	case string:
		if strings.Contains(v, "://") || (strings.Contains(v, ":") && strings.Contains(v, "@")) {
			return Redact(v)
		}
	case []any:
		list := make([]any, len(v))
		for i, element := range v {
			list[i] = withoutPasswords(element)
		}
		return list
	case map[string]any:
		object := make(map[string]any, len(v))
		for key, value := range v {
			object[key] = withoutPasswords(value)
			if strings.Contains(strings.ToLower(key), "password") {
				object[key] = "(hidden)"
			}
		}
		return object
	}
	return v
}
