package oauthtoken

import (
	"net/url"
	"regexp"
	"strings"

	"warren/dataplane/door"
)

// scope is a permission: PERMISSION:VHOST/NAME or PERMISSION:VHOST/NAME/ROUTING_KEY, where * stands for any text.
type scope struct {
	permission       string
	vhost, name, key pattern
	hasKey           bool
}

// pattern is a text with wildcards, stored as the literal parts between them.
type pattern []string

// parsePattern reads a pattern whose texts are encoded as in URLs: %2F is a slash, %2A an asterisk.
func parsePattern(text string) (pattern, bool) {
	parts := strings.Split(text, "*")
	for i, part := range parts {
		decoded, err := url.QueryUnescape(part)
		if err != nil {
			return nil, false
		}
		parts[i] = decoded
	}
	return parts, true
}

func (p pattern) match(text string) bool {
	rest, ok := strings.CutPrefix(text, p[0])
	if !ok || len(p) == 1 {
		return ok && rest == ""
	}
	for _, part := range p[1 : len(p)-1] {
		if _, rest, ok = strings.Cut(rest, part); !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, p[len(p)-1])
}

// parseScope parses a scope whose prefix has been removed. ok is false for scopes that are not permissions, such as openid.
func parseScope(text string) (s scope, ok bool) {
	permission, resource, _ := strings.Cut(text, ":")
	switch permission {
	case "configure", "write", "read":
	default:
		return s, false
	}
	parts := strings.Split(resource, "/")
	if len(parts) != 2 && len(parts) != 3 {
		return s, false
	}
	s = scope{permission: permission, hasKey: len(parts) == 3}
	for i, to := range []*pattern{&s.vhost, &s.name, &s.key}[:len(parts)] {
		if *to, ok = parsePattern(parts[i]); !ok {
			return s, false
		}
	}
	return s, true
}

// allows reports whether the scope permits the access in q. A topic needs a scope that names routing keys. As in RabbitMQ, variables are
// replaced only for topics.
func (s scope) allows(q door.PermissionQuery, claims map[string]string) bool {
	if q.Kind == door.KindTopic {
		return s.hasRoutingKeysFor(q, claims) && s.key.expand(q, claims).match(q.RoutingKey)
	}
	return s.vhost.match(q.VHost) && (q.Kind == door.KindVHost || s.permission == q.Permission && s.name.match(q.Name))
}

// hasRoutingKeysFor reports whether the scope has routing keys for the exchange and the permission of a question.
func (s scope) hasRoutingKeysFor(q door.PermissionQuery, claims map[string]string) bool {
	return s.hasKey && s.permission == q.Permission && s.vhost.expand(q, claims).match(q.VHost) && s.name.expand(q, claims).match(q.Name)
}

var variable = regexp.MustCompile(`\{[^{}.*]+\}`)

// expand replaces {vhost}, and {NAME} by that claim or, if the token has no such text, by NAME. An asterisk in a claim is no wildcard.
// A variable stays as it is if its value would be a wildcard in a binding key.
func (p pattern) expand(q door.PermissionQuery, claims map[string]string) pattern {
	out := make(pattern, len(p))
	for i, part := range p {
		out[i] = variable.ReplaceAllStringFunc(part, func(braced string) string {
			name := braced[1 : len(braced)-1]
			value, known := claims[name]
			if name == "vhost" {
				value, known = q.VHost, true
			}
			switch {
			case !known:
				return name
			case !q.CanSubstitute(value):
				return braced
			}
			return value
		})
	}
	return out
}
