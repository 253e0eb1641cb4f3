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
				return users.set(p, name, text)
			},
			show: func(s *settings, c *Config) {
				users.show(s, c)
				*s = slices.DeleteFunc(*s, func(shown Setting) bool { return c.PrivateGuest && shown.Key == "loopback_users."+guest })
			},
		},
		value("warren.guest_from_private_networks", func(c *Config) *bool { return &c.PrivateGuest }, optional(flag())),
	}
}

// finishLoopback lets warren.guest_from_private_networks apply only if the default user is guest, and loopback_users does not mention
// guest. The container image sets that key, and the operator's own settings must win wherever they appear.
func (p *parser) finishLoopback() {
	if p.guestListed || p.c.DefaultUser != guest {
		p.c.PrivateGuest = false
	}
}
