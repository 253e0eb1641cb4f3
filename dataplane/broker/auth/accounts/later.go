package accounts

import (
	"strings"

	"warren/dataplane/door"
)

// Grantor says whom any node can ask about a user's rights after the login has ended. It holds no secret.
type Grantor struct {
	Service string `json:"service"`
	// Identity is the user's distinguished name for a directory, and the tags for an HTTP service.
	Identity string `json:"identity,omitempty"`
	// Address is the client's, on which access to a virtual host may depend.
	Address string `json:"address,omitempty"`
}

// GrantorOf is nil unless a directory or an HTTP service gives the user's rights.
func GrantorOf(user door.User) *Grantor {
	if r, ok := user.Rights.(*serviceRights); ok {
		return &Grantor{r.asked.name, r.identity, user.Address}
	}
	return nil
}

// Remaining are the rights that a service has not taken back. They are only for what it has granted before: one that
// cannot be asked takes nothing back.
func (c *Checker) Remaining(by Grantor, name string) door.Rights {
	switch s := c.serviceOf(by.Service).(type) {
	case *web:
		return remaining{s.rights(name, strings.Fields(by.Identity))}
	case *directory:
		if !s.cfg.OtherBind.AsUser() { // that would take the user's password
			return remaining{s.rights(directoryUser{name: name, dn: by.Identity, queries: s.cfg.OtherBind})}
		}
	}
	return remaining{}
}

type remaining struct{ of *serviceRights }

// Allows implements door.Rights.
func (r remaining) Allows(q door.Question) bool {
	if r.of == nil || r.of.asked.watch.hangs() {
		return true
	}
	allowed, err := r.of.ask(q)
	return allowed || err != nil
}
