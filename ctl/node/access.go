package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/rights"
	"warren/dataplane/info"
	"warren/metadata/state"
)

func (a *adapter) userHandlers() []admin.Handler {
	return []admin.Handler{
		admin.ListUsers.From(a.listUsers), admin.AddUser.By(a.addUser), admin.ChangePassword.By(a.changePassword), admin.Authenticate.By(a.authenticate), admin.LogIn.By(a.logIn),
		admin.DeleteUser.By(func(ctx context.Context, u admin.Named) error { return a.propose(ctx, &state.DeleteUser{Name: u.Name}) }),
		admin.ClearPassword.By(func(ctx context.Context, u admin.Named) error {
			return a.propose(ctx, &state.SetUserPassword{Name: u.Name})
		}),
		admin.SetUserTags.By(func(ctx context.Context, u info.User) error {
			return a.propose(ctx, &state.SetUserTags{Name: u.Name, Tags: u.Tags})
		}),
		admin.SetPermissions.By(a.setPermissions), admin.ClearPermissions.By(a.clearPermissions), admin.ListPermissions.From(a.listPermissions),
		admin.SetTopicPermissions.By(a.setTopicPermissions), admin.ClearTopicPermissions.By(a.clearTopicPermissions),
		admin.ListTopicPermissions.From(a.listTopicPermissions),
	}
}

// propose has one command executed.
func (a *adapter) propose(ctx context.Context, cmd state.Command) error {
	_, err := a.n.Propose(ctx, cmd)
	return accessRefusal(err)
}

// accessRefusal is refusal, with the names of users and vhosts alone as texts.
func accessRefusal(err error) error {
	var refused *state.Error
	if errors.As(err, &refused) && refused.Code == state.CodeNotFound {
		switch refused.Kind {
		case state.KindUser:
			return &admin.Error{Code: admin.CodeNoSuchUser, Text: refused.Name}
		case state.KindVhost:
			return noVhost(refused.Name)
		}
	}
	return refusal(err)
}

// hasher returns what checks a new password, and salts and hashes it. An empty one is a password too, with which nobody may log in.
func hasher(cfg *config.Config) func(password string) ([]byte, error) {
	return func(password string) ([]byte, error) {
		if err := cfg.Passwords.Check(password); err != nil {
			return nil, admin.Errorf(admin.CodeRefused, "%v", err)
		}
		var salt [4]byte
		if _, err := rand.Read(salt[:]); err != nil {
			return nil, fmt.Errorf("generate a salt: %w", err)
		}
		return state.HashPasswordWith(cfg.Passwords.Hashing, salt, password), nil
	}
}

func (a *adapter) addUser(ctx context.Context, u admin.Credentials) error {
	h, err := hasher(a.cfg.Config)(u.Password)
	if err != nil {
		return err
	}
	return a.propose(ctx, &state.PutUser{User: state.User{Name: u.Name, PasswordHash: h}, Create: true})
}

func (a *adapter) changePassword(ctx context.Context, u admin.Credentials) error {
	h, err := hasher(a.cfg.Config)(u.Password)
	if err != nil {
		return err
	}
	return a.propose(ctx, &state.SetUserPassword{Name: u.Name, PasswordHash: h})
}

func (a *adapter) authenticate(ctx context.Context, c admin.Credentials) error {
	if a.n.Accounts.LogIn(ctx, c.Name, c.Password) == nil {
		return admin.Errorf(admin.CodeDenied, "user '%s' - invalid credentials", c.Name)
	}
	return nil
}

func (a *adapter) logIn(ctx context.Context, l admin.Login) (info.User, error) {
	p, err := a.principal(ctx, l)
	if err != nil {
		return info.User{}, err
	}
	return info.User{Name: p.User().Name, Tags: p.Tags(), Limits: map[string]int64{}}, nil
}

// principal checks a login over HTTP. It logs who is refused, as the AMQP server does.
func (a *adapter) principal(ctx context.Context, l admin.Login) (*rights.Principal, error) {
	p, err := a.checkLogin(ctx, l)
	if err != nil {
		a.cfg.Log.Warn("login refused", "node", a.cfg.Node, "user", l.Name, "peer", l.Address, "error", err)
		a.web.failures.wait(ctx, l.Address)
	}
	return p, err
}

func (a *adapter) checkLogin(ctx context.Context, l admin.Login) (*rights.Principal, error) {
	account := a.n.Accounts.LogIn(ctx, l.Name, l.Password)
	if account == nil {
		return nil, admin.Errorf(admin.CodeDenied, "user '%s' - invalid credentials", l.Name)
	}
	if !rights.MayLogInFrom(a.cfg.Config.LoopbackUsers, account.HasName, l.Address) {
		return nil, admin.Errorf(admin.CodeDenied, "user '%s' can only log in via localhost", account.Name)
	}
	user := account.User()
	user.Address = l.Address
	return rights.New(user, account.Tags, rights.Metadata{View: a.n.View}), nil
}

// grantCreator gives a user of the HTTP API all permissions in the virtual hosts that the commands have created, unless the user has got
// some there. before are the virtual hosts that existed.
func (a *adapter) grantCreator(ctx context.Context, before []*state.Vhost, executed []state.Command) error {
	by := rights.FromContext(ctx)
	if by == nil || !by.Internal() {
		return nil
	}
	existed := make(map[string]bool, len(before))
	for _, v := range before {
		existed[v.Name] = true
	}
	var grants []state.Command
	a.n.View(func(s *state.State) {
		for _, cmd := range executed {
			v, ok := cmd.(*state.PutVhost)
			if !ok || existed[v.Name] {
				continue
			}
			all := state.Permission{User: by.User().Name, Vhost: v.Name, Configure: ".*", Write: ".*", Read: ".*"}
			if _, granted := s.Permission(all.User, all.Vhost); !granted {
				grants = append(grants, &state.SetPermission{Permission: all})
			}
		}
	})
	err := a.execute(ctx, grants)
	for _, grant := range grants {
		a.audit("user "+by.User().Name, string(admin.SetPermissions), []any{"vhost", grant.(*state.SetPermission).Permission.Vhost}, err)
	}
	if err != nil {
		return fmt.Errorf("the virtual hosts were created, but user '%s' has no permissions in them: %w", by.User().Name, err)
	}
	return nil
}

func (a *adapter) setPermissions(ctx context.Context, p info.Permission) error {
	if err := check.Patterns(p.Configure, p.Write, p.Read); err != nil {
		return err
	}
	return a.propose(ctx, &state.SetPermission{Permission: state.Permission{
		User: p.User, Vhost: p.VHost, Configure: p.Configure, Write: p.Write, Read: p.Read,
	}})
}

func (a *adapter) setTopicPermissions(ctx context.Context, p info.TopicPermission) error {
	if err := check.Patterns(p.Write, p.Read); err != nil {
		return err
	}
	return a.propose(ctx, &state.SetTopicPermission{Permission: state.TopicPermission{
		User: p.User, Vhost: p.VHost, Exchange: p.Exchange, Write: p.Write, Read: p.Read,
	}})
}

func (a *adapter) clearPermissions(ctx context.Context, p info.Permission) error {
	return a.propose(ctx, &state.ClearPermission{User: p.User, Vhost: p.VHost})
}

func (a *adapter) clearTopicPermissions(ctx context.Context, p admin.TopicPermissionsRemoval) error {
	return a.propose(ctx, &state.ClearTopicPermission{User: p.User, Vhost: p.VHost, Exchange: p.Exchange, All: p.All})
}

// exists checks the user or vhost that a query names.
func exists(s *state.State, q admin.AccessQuery) error {
	if _, ok := s.User(q.User); q.ByUser && !ok {
		return &admin.Error{Code: admin.CodeNoSuchUser, Text: q.User}
	}
	if _, ok := s.Vhost(q.VHost); q.ByHost && !ok {
		return noVhost(q.VHost)
	}
	return nil
}

func selects(q admin.AccessQuery, user, vhost string) bool {
	return (!q.ByUser || q.User == user) && (!q.ByHost || q.VHost == vhost)
}

func (a *adapter) listPermissions(_ context.Context, q admin.AccessQuery) (out []info.Permission, err error) {
	a.n.View(func(s *state.State) {
		if err = exists(s, q); err != nil {
			return
		}
		for _, p := range s.AllPermissions() {
			if selects(q, p.User, p.Vhost) {
				out = append(out, info.Permission{User: p.User, VHost: p.Vhost, Configure: p.Configure, Write: p.Write, Read: p.Read})
			}
		}
	})
	return out, err
}

func (a *adapter) listTopicPermissions(_ context.Context, q admin.AccessQuery) (out []info.TopicPermission, err error) {
	a.n.View(func(s *state.State) {
		if err = exists(s, q); err != nil {
			return
		}
		for _, p := range s.TopicPermissions() {
			if selects(q, p.User, p.Vhost) {
				out = append(out, info.TopicPermission{User: p.User, VHost: p.Vhost, Exchange: p.Exchange, Write: p.Write, Read: p.Read})
			}
		}
	})
	return out, err
}

func (a *adapter) listUsers(context.Context, admin.None) (out []info.User, _ error) {
	a.n.View(func(s *state.State) {
		for _, u := range s.Users() {
			out = append(out, userInfo(u, s.UserLimits(u.Name)))
		}
	})
	return out, nil
}
