package rights

import (
	"fmt"
	"slices"
	"time"

	"warren/metadata/state"
)

// Watch follows a login through a request that lasts. All methods may be called from any goroutine.
type Watch struct {
	login *Principal
	tags  []string // that the metadata gave the user at the beginning
}

// Watch begins to follow the principal.
func (p *Principal) Watch() *Watch {
	w := &Watch{login: p}
	if user := p.storedUser(); user != nil {
		w.tags = user.Tags
	}
	return w
}

// Now returns the principal with today's permissions, and without the tags that it has lost. The error says why the
// login has ended.
func (w *Watch) Now() (*Principal, error) {
	p := w.login
	if pass := p.user.Pass; pass != nil && !time.Now().Before(pass.Expires()) {
		return nil, fmt.Errorf("the access token of user '%s' has expired", p.user.Name)
	}
	if !p.Internal() {
		return p, nil
	}
	user := p.storedUser()
	if user == nil {
		return nil, fmt.Errorf("user '%s' is deleted", p.user.Name)
	}
	kept := slices.DeleteFunc(slices.Clone(p.tags), func(tag string) bool { return slices.Contains(w.tags, tag) })
	return New(p.user, append(kept, user.Tags...), p.meta), nil
}

// storedUser is nil for a user whose permissions another service keeps.
func (p *Principal) storedUser() (user *state.User) {
	if p.Internal() {
		p.meta.View(func(s *state.State) { user, _ = s.User(p.user.Name) })
	}
	return user
}
