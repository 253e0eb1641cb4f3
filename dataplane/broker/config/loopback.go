package config

import "slices"

// guest is the well-known default user.
const guest = "guest"

// loopbackKeys are the keys that say from where a user may log in. "loopback_users = none" empties the list of users who may connect only
// from the node's own host, and loopback_users.NAME adds or removes one. Both note in guestListed when they decide about guest.
// PrivateGuest lifts the restriction for guest, whose entry in the list is then not shown.
func loopbackKeys() []key {
	users := set("loopback_users.*", func(c *Config) *[]string { return &c.LoopbackUsers }, func(*parser) {})
	return []key{
		none("loopback_users", "; one user is set by loopback_users.NAME", func(p *parser) {
			p.c.LoopbackUsers, p.guestListed = nil, true
		}, never),
		{
			name: users.name,
			set: func(p *parser, name, text string) error {
				p.guestListed = p.guestListed || name == guest
				return users.set(p, name, p.loopbackValue(name, text))
			},
			show: func(s *settings, c *Config) {
				users.show(s, c)
				*s = slices.DeleteFunc(*s, func(shown Setting) bool { return c.PrivateGuest && shown.Key == "loopback_users."+guest })
			},
		},
		value("warren.guest_from_private_networks", func(c *Config) *bool { return &c.PrivateGuest }, optional(flag())),
	}
}

// loopbackValue returns the value of loopback_users.NAME as true or false. RabbitMQ takes any other word for false, so files with such lines
// are in use. Warren does the same, except that only an explicit false admits guest from other hosts.
func (p *parser) loopbackValue(name, text string) string {
	if _, err := parseBool(text); err == nil {
		return text
	}
	key := safeKeyName("loopback_users." + name)
	if name == guest {
		p.warn("%s: %q is neither true nor false, so guest may log in only from this host; write true or false", key, clip(text))
		return "true"
	}
	p.warn("%s: %q is neither true nor false, so the line restricts nobody, as in RabbitMQ; write loopback_users.NAME = true", key, clip(text))
	return "false"
}

// finishLoopback lets warren.guest_from_private_networks apply only if the default user is guest, and loopback_users does not mention
// guest. The container image sets that key, and the operator's own settings must win wherever they appear.
func (p *parser) finishLoopback() {
	if p.guestListed || p.c.DefaultUser != guest {
		p.c.PrivateGuest = false
	}
}
