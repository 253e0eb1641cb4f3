package policy

// This file exports the JSON decoder and the formatting of Erlang terms, so that package parameter can word its errors as RabbitMQ does.

// DecodeJSON reads exactly one JSON value: a string, json.Number, bool, nil, []any or map[string]any.
func DecodeJSON(text string) (any, error) {
	v, err := decode(text)
	if err != nil {
		return nil, ErrJSON
	}
	return v, nil
}

// ErlangTerm formats a decoded JSON value as RabbitMQ's error messages show it.
func ErlangTerm(v any) string { return formatErlang(v) }

// ErlangPairs formats the given keys of an object, with their values, as RabbitMQ's error messages show them.
func ErlangPairs(object map[string]any, keys []string) string {
	ms := make([]decodedEntry, len(keys))
	for i, k := range keys {
		ms[i] = decodedEntry{k, object[k]}
	}
	return erlangPairs(ms)
}
