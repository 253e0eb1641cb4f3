package rights

import (
	"fmt"
	"time"

	"warren/metadata/state"
)

// Refreshed returns the principal with its current permissions and tags, for a long-running request. The error says why the login has ended.
func (p *Principal) Refreshed() (*Principal, error) {
	// Credential is set for a login with a credential that expires.
	if pass := p.user.Credential; pass != nil && !time.Now().Before(pass.Expires()) {
		return nil, fmt.Errorf("the access token of user '%s' has expired", p.user.Name)
	}
	exists := true
	if p.IsInternal() {
		p.meta.View(func(s *state.State) { _, exists = s.User(p.user.Name) })
	}
	switch {
	case !exists:
		return nil, fmt.Errorf("user '%s' is deleted", p.user.Name)
	case p.user.Ended():
		return nil, fmt.Errorf("the login of user '%s' was ended by an operator, or because the node was declared down; log in again", p.user.Name)
	// LoginState supplies a login's current tags. Without it, the tags cannot change.
	case p.user.LoginState == nil:
		return p, nil
	}
	return New(p.user, p.user.LoginState.Tags(), p.meta), nil
}
