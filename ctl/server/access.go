package server

import (
	"context"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/configured"
	"warren/ctl/definitions/export"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/metadata/base/bounds"
	"warren/metadata/state"
)

// accessAdmin manages users and their permissions, and checks their logins.
type accessAdmin struct {
	*adapter
	loginThrottle *loginThrottle // delays repeated failed logins to the HTTP API and the metrics
}

func (a accessAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.ListUsers, a.listUsers),
		admin.HandleAction(admin.AddUser, a.addUser),
		admin.HandleAction(admin.ChangePassword, a.changePassword),
		admin.HandleAction(admin.Authenticate, a.authenticate),
		admin.HandleQuery(admin.LogIn, a.logIn),
		admin.HandleAction(admin.DeleteUser, func(ctx context.Context, u admin.ObjectName) error {
			return a.propose(ctx, &state.DeleteUser{Name: u.Name})
		}),
		admin.HandleAction(admin.ClearPassword, func(ctx context.Context, u admin.ObjectName) error {
			return a.propose(ctx, &state.SetUserPassword{Name: u.Name})
		}),
		admin.HandleAction(admin.SetUserTags, func(ctx context.Context, u info.User) error {
			return a.propose(ctx, &state.SetUserTags{Name: u.Name, Tags: u.Tags})
		}),
		admin.HandleAction(admin.SetPermissions, a.setPermissions),
		admin.HandleAction(admin.ClearPermissions, a.clearPermissions),
		admin.HandleList(admin.ListPermissions, a.listPermissions),
		admin.HandleAction(admin.SetTopicPermissions, a.setTopicPermissions),
		admin.HandleAction(admin.ClearTopicPermissions, a.clearTopicPermissions),
		admin.HandleList(admin.ListTopicPermissions, a.listTopicPermissions),
	}
}

func (a accessAdmin) addUser(ctx context.Context, u admin.Credentials) error {
	h, err := configured.Hasher(a.cfg.Config)(u.Password)
	if err != nil {
		return err
	}
	return a.propose(ctx, &state.PutUser{User: state.User{Name: u.Name, PasswordHash: h}, Create: true})
}

func (a accessAdmin) changePassword(ctx context.Context, u admin.Credentials) error {
	h, err := configured.Hasher(a.cfg.Config)(u.Password)
	if err != nil {
		return err
	}
	return a.propose(ctx, &state.SetUserPassword{Name: u.Name, PasswordHash: h})
}

func (a accessAdmin) authenticate(ctx context.Context, c admin.Credentials) error {
	if a.n.Accounts.LogIn(ctx, c.Name, c.Password) == nil {
		return admin.Errorf(admin.CodeDenied, "user '%s' - invalid credentials", c.Name)
	}
	return nil
}

func (a accessAdmin) logIn(ctx context.Context, l admin.Login) (info.User, error) {
	p, err := a.principal(ctx, l)
	if err != nil {
		return info.User{}, err
	}
	return info.User{Name: p.User().Name, Tags: p.Tags(), Limits: map[string]int64{}}, nil
}

// principal checks a login over HTTP, and returns the user with its rights. It logs a refused login, as the AMQP server does, and delays
// the answer after repeated failures.
func (a accessAdmin) principal(ctx context.Context, l admin.Login) (*rights.Principal, error) {
	p, err := a.checkLogin(ctx, l)
	if err != nil {
		a.cfg.Log.Warn("login refused", "node", a.cfg.Node, "user", bounds.ClipLoginName(l.Name), "peer", l.Address, "error", err)
		a.loginThrottle.wait(ctx, l.Address)
	}
	return p, err
}

// checkLogin verifies the password, and refuses a user who may log in only over loopback (such as guest) from any other address.
func (a accessAdmin) checkLogin(ctx context.Context, l admin.Login) (*rights.Principal, error) {
	account := a.n.Accounts.LogIn(ctx, l.Name, l.Password)
	if account == nil {
		return nil, admin.Errorf(admin.CodeDenied, "user '%s' - invalid credentials", bounds.ClipLoginName(l.Name))
	}
	loopback := rights.Loopback{Users: a.cfg.Config.LoopbackUsers, PrivateGuest: a.cfg.Config.PrivateGuest, Password: a.cfg.Config.LoopbackPassword}
	err := loopback.Check(rights.Login{
		IsUser: account.HasName, Password: l.Password, Address: l.Address,
		ForeignOrigin: l.ForeignOrigin, OriginsKey: "management.cors.allow_origins",
	})
	if err != nil {
		return nil, admin.Errorf(admin.CodeDenied, "%v", err)
	}
	user := account.User()
	user.Address = l.Address
	return rights.New(user, account.Tags, rights.Metadata{View: a.n.View}), nil
}

func (a accessAdmin) setPermissions(ctx context.Context, p info.Permission) error {
	if err := check.Patterns(p.Configure, p.Write, p.Read); err != nil {
		return err
	}
	return a.propose(ctx, &state.SetPermission{Permission: state.Permission{
		User: p.User, Vhost: p.VHost, Configure: p.Configure, Write: p.Write, Read: p.Read,
	}})
}

func (a accessAdmin) setTopicPermissions(ctx context.Context, p info.TopicPermission) error {
	if err := check.Patterns(p.Write, p.Read); err != nil {
		return err
	}
	return a.propose(ctx, &state.SetTopicPermission{Permission: state.TopicPermission{
		User: p.User, Vhost: p.VHost, Exchange: p.Exchange, Write: p.Write, Read: p.Read,
	}})
}

func (a accessAdmin) clearPermissions(ctx context.Context, p info.Permission) error {
	return a.propose(ctx, &state.ClearPermission{User: p.User, Vhost: p.VHost})
}

func (a accessAdmin) clearTopicPermissions(ctx context.Context, p admin.TopicPermissionsRemoval) error {
	return a.propose(ctx, &state.ClearTopicPermission{User: p.User, Vhost: p.VHost, Exchange: p.Exchange, All: p.All})
}

// exists returns an error if the user or virtual host that a query filters by does not exist.
func exists(s *state.State, q admin.AccessQuery) error {
	if _, ok := s.User(q.User); q.ByUser && !ok {
		return &admin.Error{Code: admin.CodeNoSuchUser, Text: q.User}
	}
	if _, ok := s.Vhost(q.VHost); q.ByHost && !ok {
		return noVhost(q.VHost)
	}
	return nil
}

func queryMatches(q admin.AccessQuery, user, vhost string) bool {
	return (!q.ByUser || q.User == user) && (!q.ByHost || q.VHost == vhost)
}

func (a accessAdmin) listPermissions(_ context.Context, q admin.AccessQuery) (out []info.Permission, err error) {
	a.n.View(func(s *state.State) {
		if err = exists(s, q); err != nil {
			return
		}
		for _, p := range permissionsFor(s, q) {
			if queryMatches(q, p.User, p.Vhost) {
				out = append(out, info.Permission{User: p.User, VHost: p.Vhost, Configure: p.Configure, Write: p.Write, Read: p.Read})
			}
		}
	})
	return out, err
}

func (a accessAdmin) listTopicPermissions(_ context.Context, q admin.AccessQuery) (out []info.TopicPermission, err error) {
	a.n.View(func(s *state.State) {
		if err = exists(s, q); err != nil {
			return
		}
		for _, p := range topicPermissionsFor(s, q) {
			if queryMatches(q, p.User, p.Vhost) {
				out = append(out, info.TopicPermission{User: p.User, VHost: p.Vhost, Exchange: p.Exchange, Write: p.Write, Read: p.Read})
			}
		}
	})
	return out, err
}

func (a accessAdmin) listUsers(_ context.Context, only admin.ObjectName) (out []info.User, _ error) {
	a.n.View(func(s *state.State) {
		for _, u := range namedOrAll(only.Name, s.User, s.Users) {
			out = append(out, export.User(u, s.UserLimits(u.Name)))
		}
	})
	return out, nil
}
