package redact

import (
	"encoding/json"
	"strings"
)

// JSON hides the secrets in a JSON document, such as the value of a parameter or exported definitions. Order and layout stay as they are. A
// list or object whose key names a secret is hidden whole. Input that is not valid JSON is passed to Text.
func JSON(document string) string {
	if !json.Valid([]byte(document)) {
		return Text(document)
	}
	var out strings.Builder
	name := "" // the key of the next value
	for rest := document; rest != ""; {
		// Punctuation and white space are copied. So is the opening of a list or an object, unless its key names a secret: such a value is
		// decoded whole below, and hidden.
		if strings.IndexByte(" \t\r\n:,]}", rest[0]) >= 0 || !IsSecret(name) && (rest[0] == '{' || rest[0] == '[') {
			out.WriteByte(rest[0])
			rest = rest[1:]
			continue
		}
		var raw json.RawMessage
		if err := json.NewDecoder(strings.NewReader(rest)).Decode(&raw); err != nil {
			return quote(Hidden)
		}
		rest = rest[len(raw):]
		if strings.HasPrefix(strings.TrimLeft(rest, " \t\r\n"), ":") { // a string before a colon is a key
			name = unquote(raw)
			out.Write(raw)
			continue
		}
		out.WriteString(jsonValue(name, raw))
		name = ""
	}
	return out.String()
}

// jsonValue returns the JSON text of the value with the key name, with its secrets hidden.
func jsonValue(name string, raw json.RawMessage) string {
	switch text := string(raw); {
	case text == "null", text == "true", text == "false", text == `""`:
		return text
	case IsSecret(name):
		return quote(Hidden)
	}
	value := unquote(raw)
	if shown := Setting(name, value); shown != value {
		return quote(shown)
	}
	return string(raw)
}

// unquote returns the text of a JSON string, or "" for any other value.
func unquote(raw json.RawMessage) (text string) {
	_ = json.Unmarshal(raw, &text)
	return text
}

func quote(text string) string {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // every string can be encoded
	return strings.TrimSuffix(out.String(), "\n")
}
