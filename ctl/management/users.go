package management

import (
	"encoding/base64"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
)

// This file has the HTTP API's handlers for users, their permissions, topic permissions and limits. r.path holds the variables of the URL's
// path, and a list covers all users if the path names none. A PUT of a user or a permission imports the body as one object of a definitions
// file (importDefinition). The results done and changed are HTTP statuses: 204, or 201 for a new object.

func (r *request) users() ([]info.User, error) {
	return admin.ListUsers.All(r.Context(), r.node(), admin.ObjectName{})
}

func (r *request) listUsers() (any, error) {
	all, err := r.users()
	return list[info.User]{all: all, name: func(u *info.User) string { return u.Name }}, err
}

func (r *request) listUsersWithoutPermissions() (any, error) {
	all, err := r.users()
	if err != nil {
		return nil, err
	}
	permissions, err := admin.ListPermissions.All(r.Context(), r.node(), admin.AccessQuery{})
	return list[info.User]{all: slices.DeleteFunc(all, func(u info.User) bool {
		return slices.ContainsFunc(permissions, func(p info.Permission) bool { return p.User == u.Name })
	})}, err
}

func (r *request) findUser(name string) (info.User, bool, error) {
	all, err := admin.ListUsers.All(r.Context(), r.node(), admin.ObjectName{Name: name})
	i := slices.IndexFunc(all, func(u info.User) bool { return u.Name == name })
	if err != nil || i < 0 {
		return info.User{}, false, err
	}
	return all[i], true, nil
}

func (r *request) getUser() (any, error) {
	u, ok, err := r.findUser(r.path["user"])
	if err == nil && !ok {
		err = notFound()
	}
	return u, err
}

// errProtected refuses a change of a user with the tag "protected". Its text begins with RabbitMQ's message.
var errProtected error = badRequest("Protected users cannot be modified via the HTTP API; use rabbitmqctl, which can also remove the tag protected")

func isProtected(u info.User) bool { return slices.Contains(u.Tags, rights.Protected) }

func (r *request) putUser() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	if !b.has("tags") {
		return nil, badRequest("tags_not_present")
	}
	hash, err := b.text("password_hash")
	if err != nil {
		return nil, err
	}
	if _, err := base64.StdEncoding.DecodeString(hash); err != nil {
		return nil, badRequest("password_hash is not base64: %s", hash)
	}
	u, existed, err := r.findUser(r.path["user"])
	if err == nil {
		err = r.checkPrecondition(existed, "user", r.path["user"])
	}
	if err != nil {
		return nil, err
	}
	if isProtected(u) {
		return nil, errProtected
	}
	return changed(existed), r.importDefinition(admin.SectionUsers, b, map[string]any{"name": r.path["user"]})
}

// changeUser sets the password and the tags that the body has, and leaves the rest of the user alone. It never creates a user.
func (r *request) changeUser() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	u, exists, err := r.findUser(r.path["user"])
	switch {
	case err != nil:
		return nil, err
	case !exists:
		return nil, preconditionFailed("user", r.path["user"], "no longer exists")
	case isProtected(u):
		return nil, errProtected
	}
	u = info.User{Name: u.Name}
	password, err := b.text("password")
	if err == nil && b.has("password") && password == "" {
		err = badRequest("password must not be empty; leave it out to keep the present one")
	}
	if err == nil {
		err = b.read("tags", &u.Tags)
	}
	if err == nil && b.has("password") {
		err = admin.ChangePassword.Do(r.Context(), r.node(), admin.Credentials{Name: u.Name, Password: password})
	}
	if err == nil && b.has("tags") {
		err = admin.SetUserTags.Do(r.Context(), r.node(), u)
	}
	if admin.CodeOf(err) == admin.CodeNoSuchUser { // deleted since the lookup
		return nil, preconditionFailed("user", u.Name, "no longer exists")
	}
	return done, err
}

func (r *request) deleteUser() (any, error) {
	u, _, err := r.findUser(r.path["user"])
	if err != nil {
		return nil, err
	}
	if isProtected(u) {
		return nil, errProtected
	}
	err = admin.DeleteUser.Do(r.Context(), r.node(), admin.ObjectName{Name: r.path["user"]})
	if admin.CodeOf(err) == admin.CodeNoSuchUser {
		return nil, notFound()
	}
	return done, err
}

// deleteUsers deletes the users that the body lists, except for protected ones.
func (r *request) deleteUsers() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("users")
	}
	var names []string
	if err == nil {
		err = b.read("users", &names)
	}
	if err != nil {
		return nil, err
	}
	all, err := r.users()
	if err != nil {
		return nil, err
	}
	protected := slices.DeleteFunc(all, func(u info.User) bool { return !isProtected(u) })
	if i := slices.Index(names, r.user.Name); i > 0 { // a refusal to lock the sender out must come before any deletion
		names[0], names[i] = names[i], names[0]
	}
	for _, name := range names {
		if slices.ContainsFunc(protected, func(u info.User) bool { return u.Name == name }) { // skip only this user, as RabbitMQ does
			r.api.log.Warn("a bulk deletion has left out a user with the tag protected; delete the user with rabbitmqctl", "user", name)
			continue
		}
		err := admin.DeleteUser.Do(r.Context(), r.node(), admin.ObjectName{Name: name})
		if err != nil && admin.CodeOf(err) != admin.CodeNoSuchUser { // a missing user counts as deleted
			return nil, err
		}
	}
	return done, nil
}

// needUser fails if the user of the path does not exist.
func (r *request) needUser() error {
	_, ok, err := r.findUser(r.path["user"])
	if err == nil && !ok {
		err = notFound()
	}
	return err
}

func (r *request) listPermissions() (any, error) {
	name, one := r.path["user"]
	if one {
		if err := r.needUser(); err != nil {
			return nil, err
		}
	}
	all, err := admin.ListPermissions.All(r.Context(), r.node(), admin.AccessQuery{User: name, ByUser: one})
	return list[info.Permission]{all: all}, err
}

func (r *request) listTopicPermissions() (any, error) {
	name, one := r.path["user"]
	if one {
		if err := r.needUser(); err != nil {
			return nil, err
		}
	}
	all, err := admin.ListTopicPermissions.All(r.Context(), r.node(), admin.AccessQuery{User: name, ByUser: one})
	return list[info.TopicPermission]{all: all}, err
}

// ofPathUser lists what the path's user has in the path's virtual host. A user who does not exist has nothing.
func ofPathUser[T any](r *request, request admin.List[admin.AccessQuery, T]) ([]T, error) {
	all, err := request.All(r.Context(), r.node(), admin.AccessQuery{VHost: r.path["vhost"], ByHost: true, User: r.path["user"], ByUser: true})
	if admin.CodeOf(err) == admin.CodeNoSuchUser {
		return nil, nil
	}
	return all, err
}

func (r *request) findPermission() (p info.Permission, ok bool, err error) {
	all, err := ofPathUser(r, admin.ListPermissions)
	i := slices.IndexFunc(all, func(p info.Permission) bool { return p.User == r.path["user"] })
	if err != nil || i < 0 {
		return p, false, err
	}
	return all[i], true, nil
}

func (r *request) getPermission() (any, error) {
	p, ok, err := r.findPermission()
	if err == nil && !ok {
		err = notFound()
	}
	return p, err
}

func (r *request) putPermission() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("configure", "write", "read")
	}
	if err != nil {
		return nil, err
	}
	_, existed, err := r.findPermission()
	if err == nil {
		err = r.checkPrecondition(existed, "permission of", r.path["user"])
	}
	if err != nil {
		return nil, err
	}
	return changed(existed), r.importDefinition(admin.SectionPermissions, b, map[string]any{"user": r.path["user"], "vhost": r.path["vhost"]})
}

func (r *request) deletePermission() (any, error) {
	_, ok, err := r.findPermission()
	if err != nil {
		return nil, err
	}
	// Clear even permissions that are already gone. Scripts read a 404 as the success of an earlier attempt, so it must also wait until all
	// nodes have the change.
	err = admin.ClearPermissions.Do(r.Context(), r.node(), info.Permission{User: r.path["user"], VHost: r.path["vhost"]})
	if !ok && (err == nil || admin.CodeOf(err) == admin.CodeNoSuchUser) {
		return nil, notFound()
	}
	return done, err
}

// topicPermissions returns the topic permissions of the path's user in the path's virtual host, one for each exchange.
func (r *request) topicPermissions() ([]info.TopicPermission, error) {
	return ofPathUser(r, admin.ListTopicPermissions)
}

func (r *request) getTopicPermissions() (any, error) {
	all, err := r.topicPermissions()
	if err == nil && len(all) == 0 {
		err = notFound()
	}
	return list[info.TopicPermission]{all: all}, err
}

func (r *request) putTopicPermission() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("exchange", "write", "read")
	}
	var exchange string
	if err == nil {
		exchange, err = b.text("exchange")
	}
	if err == nil && !b.has("exchange") { // null would mean the default exchange, and leave the intended one unrestricted
		err = badRequest("exchange must be a string, not null")
	}
	if err != nil {
		return nil, err
	}
	all, err := r.topicPermissions()
	if err != nil {
		return nil, err
	}
	existed := slices.ContainsFunc(all, func(p info.TopicPermission) bool { return p.Exchange == exchange })
	if err := r.checkPrecondition(existed, "topic permission for", exchange); err != nil {
		return nil, err
	}
	return changed(existed), r.importDefinition(admin.SectionTopicPermissions, b, map[string]any{"user": r.path["user"], "vhost": r.path["vhost"]})
}

// deleteTopicPermissions clears the user's topic permission for the path's exchange, or for all exchanges if the path names none.
func (r *request) deleteTopicPermissions() (any, error) {
	exchange, one := r.path["exchange"]
	return done, admin.ClearTopicPermissions.Do(r.Context(), r.node(), admin.TopicPermissionsRemoval{
		User: r.path["user"], VHost: r.path["vhost"], Exchange: exchange, All: !one,
	})
}

func (r *request) listUserLimits() (any, error) {
	name, one := r.path["user"]
	all, err := admin.ListUserLimits.All(r.Context(), r.node(), admin.AccessQuery{User: name, ByUser: one})
	if admin.CodeOf(err) == admin.CodeNoSuchUser {
		return nil, notFound()
	}
	var out []limits
	for _, l := range all {
		if l.Definition != "{}" {
			out = append(out, limits{User: l.Owner, Value: info.JSON(l.Definition)})
		}
	}
	return list[limits]{all: out}, err
}

func (r *request) putUserLimit() (any, error) {
	value, err := r.limitValue()
	if err != nil {
		return nil, err
	}
	text, err := body{}.with(map[string]any{r.path["limit"]: value})
	if err != nil {
		return nil, err
	}
	return done, admin.SetUserLimits.Do(r.Context(), r.node(), admin.Limits{Owner: r.path["user"], Definition: text})
}

func (r *request) deleteUserLimit() (any, error) {
	return done, admin.ClearUserLimits.Do(r.Context(), r.node(), admin.Limits{Owner: r.path["user"], Definition: r.path["limit"]})
}
