package parameter

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// URI is the address of a broker: amqp://USER:PASSWORD@HOST:PORT/VHOST?OPTIONS. Print it with Redacted only.
type URI struct {
	text string
	// IsLocal: it names no host, and so means this cluster.
	IsLocal bool
	// User is the name in it, "" if there is none.
	User     string
	password string
	// VHost is the virtual host. HasVHost is false if the URI omits it. A shovel then uses "/", and an upstream uses the virtual host in
	// which it is defined.
	VHost    string
	HasVHost bool
	// Host and Port are the broker's, unless the URI is local. Secure: the scheme is amqps.
	Host, Port string
	Secure     bool
	amqp10     bool // the query has the options of AMQP 1.0
}

// errNoScheme is worded as the term that RabbitMQ prints.
var errNoScheme = errors.New("{unable_to_parse_uri,no_scheme}")

// ParseURI reads an address.
func ParseURI(text string) (URI, error) {
	scheme, rest, ok := strings.Cut(text, "://")
	switch {
	case !ok:
		return URI{}, errNoScheme
	case scheme != "amqp" && scheme != "amqps":
		return URI{}, fmt.Errorf("{unexpected_uri_scheme,%q}", scheme)
	}
	u, err := url.Parse(text)
	if err != nil && strings.Contains(rest, "@") { // the parser's error quotes the offending text, which may be part of the password
		return URI{}, errors.New(`{unable_to_parse_uri,"it is malformed; characters such as / # ? % in a password must be URL-encoded"}`)
	}
	if err != nil {
		if fault, ok := errors.AsType[*url.Error](err); ok {
			err = fault.Err // without the text, which may hold a password
		}
		return URI{}, fmt.Errorf("{unable_to_parse_uri,%q}", err)
	}
	out := URI{text: text, IsLocal: u.Hostname() == "", User: u.User.Username()}
	out.password, _ = u.User.Password()
	out.Host, out.Port, out.Secure = u.Hostname(), cmp.Or(u.Port(), "5672"), scheme == "amqps"
	if out.Secure {
		out.Port = cmp.Or(u.Port(), "5671")
	}
	if out.IsLocal && u.Port() != "" {
		return URI{}, errors.New(`{unable_to_parse_uri,"a port without a host"}`)
	}
	if path := strings.TrimPrefix(u.EscapedPath(), "/"); path != "" || strings.HasSuffix(strings.SplitN(rest, "?", 2)[0], "/") {
		if out.VHost, err = url.PathUnescape(path); err != nil {
			return URI{}, errors.New(`{unable_to_parse_uri,"the virtual host is not URL-encoded"}`)
		}
		out.HasVHost = true
	}
	return out, nil
}

// Unredacted is the whole text, with the password.
func (u URI) Unredacted() string { return u.text }

// Password returns the password in the URI, or "" if there is none.
func (u URI) Password() string { return u.password }

// Credentials returns the user and the password for logging in to another broker. Each is guest if the URI omits it.
func (u URI) Credentials() (user, password string) {
	parsed, err := url.Parse(u.text)
	if err != nil || parsed.User == nil {
		return "guest", "guest"
	}
	password, given := parsed.User.Password()
	if !given {
		password = "guest"
	}
	return u.User, password
}

// Login returns the user name and the password that are sent to another broker. For an anonymous AMQP 1.0 connection, the name is the
// argument anonymous. The name is empty for an address in this cluster, and for a login by certificate.
func (u URI) Login(anonymous string) (user, password string) {
	o := u.Options()
	sendsPassword := slices.ContainsFunc(o.Mechanisms, func(m string) bool { return m != "EXTERNAL" })
	switch {
	case u.IsLocal || o.SASL == "external" || !sendsPassword:
		return "", ""
	case o.SASL == "anon" || o.SASL == "none":
		return anonymous, ""
	}
	return u.Credentials()
}

// Redacted is the address without user, password and options, as statuses and logs show it.
func (u URI) Redacted() string { return Redact(u.text) }

// Redact removes the user, the password and the options from a URI, even from a malformed one.
func Redact(text string) string {
	scheme, rest, ok := strings.Cut(text, "://")
	if !ok {
		scheme, rest = "", text
	} else {
		scheme += "://"
	}
	rest, query, _ := strings.Cut(rest, "?")
	if strings.Contains(query, "@") { // the question mark may be part of the password
		return scheme + "…"
	}
	if i := strings.LastIndexByte(rest, '@'); i >= 0 {
		rest = rest[i+1:]
	}
	return scheme + rest
}

// Addresses returns the URIs of the brokers that a parameter names. Check must have accepted the parameter.
func Addresses(component, value string) (out []URI, err error) {
	var object map[string]json.RawMessage
	if component == ComponentUpstreamSet || json.Unmarshal([]byte(value), &object) != nil {
		return nil, nil
	}
	for _, key := range []string{"uri", "src-uri", "dest-uri"} {
		some, err := parseURIList(object[key])
		if err != nil {
			return nil, err
		}
		var protocol string
		_ = json.Unmarshal(object[strings.TrimSuffix(key, "uri")+"protocol"], &protocol) // most parameters name no protocol
		for _, u := range some {
			u.amqp10 = protocol == amqp10
			out = append(out, u)
		}
	}
	return out, nil
}

// parseURIList reads one address or a list of them.
func parseURIList(raw json.RawMessage) (out []URI, err error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var texts []string
	if err := json.Unmarshal(raw, &texts); err != nil {
		texts = make([]string, 1)
		if err := json.Unmarshal(raw, &texts[0]); err != nil {
			return nil, errors.New("neither an address nor a list of addresses")
		}
	}
	for _, text := range texts {
		u, err := ParseURI(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", Redact(text), err)
		}
		out = append(out, u)
	}
	return out, nil
}
