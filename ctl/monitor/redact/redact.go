// Package redact removes secrets from output that an operator may pass on: reports, archives for bug reports, and the log. It recognises a
// secret by its place (the login or an option of a URI, or a value whose name marks it as secret) or by its form (a JSON Web Token). Every
// function keeps the rest of its input, and is idempotent.
package redact

import (
	"regexp"
	"slices"
	"strings"
)

// Hidden is the text that replaces a secret.
const Hidden = "(hidden)"

// secretName matches the last word of a secret's name, so "ssl_options.password" counts as a secret and "cookie_file" does not.
const secretName = `(?:password(?:[_-]?hash)?|passwd|passphrase|secret|token|cookie|credentials?|authorization|` +
	`(?:api|access|private|secret)[_-]?key|(?:\b|_)(?:pass|pwd|sig|signature))`

var (
	wholeName = regexp.MustCompile(`(?i)` + secretName + `$`)
	// login matches the password in a URI. A password may contain an @, so it ends at the last @ before the path.
	login = regexp.MustCompile(`(:(?:\\?/){2}[^\s:/"]*:)[^\s/"]*@`)
	// webUser and webOptions match the user and the whole query of an HTTP URL, because a web service may take its key in either, under any
	// name.
	webUser    = regexp.MustCompile(`(?i)(https?:(?:\\?/){2})[^\s:/?"]+@`)
	webOptions = regexp.MustCompile(`(?i)(https?:(?:\\?/){2}[^\s"?]*\?)(?:[^\s"\\]|\\[^"n])+`)
	// These match a secret as NAME=VALUE in a URI or a log line, "NAME":"VALUE" in JSON, and {"NAME","VALUE"} in an Erlang term.
	assigned = regexp.MustCompile(`(?i)(` + secretName + `=)(?:"(?:[^"\\]|\\.)*"|(?:[^\s&"\\]|\\[^"u])+)`)
	quoted   = regexp.MustCompile(`(?i)(` + secretName + `(?:":\s*|"(?:>>)?,(?:"?longstr"?,)?(?:<<)?)")(?:[^"\\]|\\.)*("[^:])`)
	escaped  = regexp.MustCompile(`(?i)(` + secretName + `\\":\s*\\").*?(\\"\s*[,}])`) // JSON within a JSON string
	webToken = regexp.MustCompile(`eyJ[\w-]{8,}\.[\w-]+\.[\w-]*`)                      // "eyJ" is the start of a JSON object in base64
)

// IsSecret says whether a name, such as a configuration key, a variable or a field, is that of a secret.
func IsSecret(name string) bool { return wholeName.MatchString(name) }

// Text hides the secrets in free text, such as an error or lines of a log. JSON stays JSON.
func Text(text string) string {
	if strings.Contains(text, "@") && strings.Contains(text, ":") {
		text = login.ReplaceAllString(text, "${1}"+Hidden+"@")
	}
	if strings.ContainsAny(text, "@?") && strings.Contains(strings.ToLower(text), "http") {
		text = webUser.ReplaceAllString(text, "${1}"+Hidden+"@")
		text = webOptions.ReplaceAllString(text, "${1}"+Hidden)
	}
	if strings.Contains(text, "eyJ") {
		text = webToken.ReplaceAllString(text, Hidden)
	}
	if !strings.ContainsAny(text, `="`) || !mayNameSecret(text) {
		return text
	}
	text = assigned.ReplaceAllString(text, "${1}"+Hidden)
	text = quoted.ReplaceAllString(text, "${1}"+Hidden+"${2}")
	return escaped.ReplaceAllString(text, "${1}"+Hidden+"${2}")
}

// mayNameSecret is a quick filter that lets most lines skip the regular expressions, which are a hundred times slower.
func mayNameSecret(text string) bool {
	text = strings.ToLower(text)
	parts := []string{"pass", "pwd", "secret", "token", "cookie", "credential", "authorization", "key", "sig"}
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

// URI hides the password and the secret options of one URI, which may be malformed.
func URI(uri string) string {
	scheme, rest, ok := strings.Cut(uri, "://")
	if !ok {
		return Text(uri)
	}
	// The options are handled before the password, because an option may contain an @.
	address, query, hasQuery := strings.Cut(rest, "?")
	if hasQuery {
		options := strings.Split(query, "&")
		for i, option := range options {
			if name, _, ok := strings.Cut(option, "="); ok && IsSecret(name) {
				options[i] = name + "=" + Hidden
			}
		}
		rest = address + "?" + strings.Join(options, "&")
	}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if user, _, ok := strings.Cut(rest[:at], ":"); ok {
			rest = user + ":" + Hidden + rest[at:]
		}
	}
	return Text(scheme + "://" + rest)
}

// Setting returns the value of a configuration key, an environment variable or a field with its secrets hidden.
func Setting(name, value string) string {
	scheme, _, isURI := strings.Cut(value, "://")
	switch {
	case value == "":
		return ""
	case IsSecret(name):
		return Hidden
	case isURI && !strings.ContainsAny(scheme, ` "'=`):
		return URI(value)
	}
	return Text(value)
}

// Arguments hides the secrets of a command line. That includes each word that follows a secret's name, as in "-setcookie WORD".
func Arguments(words []string) []string {
	shown := make([]string, len(words))
	for i, word := range words {
		name := ""
		if i > 0 {
			name = words[i-1]
		}
		shown[i] = Setting(name, word)
	}
	return shown
}

// Variable hides the secrets of an environment variable, NAME=VALUE. The value may be a command line.
func Variable(variable string) string {
	name, value, _ := strings.Cut(variable, "=")
	if slices.ContainsFunc(strings.Split(name, "_"), IsSecret) || IsSecret(name) {
		return name + "=" + Hidden
	}
	if words := strings.Fields(value); len(words) > 1 {
		return name + "=" + strings.Join(Arguments(words), " ")
	}
	return name + "=" + Setting(name, value)
}
