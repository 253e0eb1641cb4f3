package rights

import (
	"cmp"
	"maps"

	"warren/dataplane/door"
	"warren/metadata/base/pcre"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// maxAnswers bounds the answers that are cached for one principal.
const maxAnswers = 1024

// storedPermissions are one user's permissions in one virtual host, as the metadata had them at one version.
type storedPermissions struct {
	version uint64
	vhost   string
	// resources is nil if the user may not enter the virtual host.
	resources patterns
	// topics holds the topic permissions by exchange. Most users have none.
	topics  map[string]patterns
	answers map[resource]bool
}

type resource struct{ permission, name string }

// patterns maps configure, write and read to their patterns.
type patterns map[string]*pattern

// pattern is the regular expression of a permission. It is compiled on first use.
type pattern struct {
	text    string
	matcher *policy.Matcher
	invalid error
}

// loadPermissions reads a user's permissions in a virtual host from the metadata, and fills the placeholders of the topic permissions.
func loadPermissions(meta Metadata, login door.User, vhost string, version uint64) *storedPermissions {
	user := login.Name
	s := &storedPermissions{version: version, vhost: vhost, answers: map[resource]bool{}}
	var permission *state.Permission
	var topics []*state.TopicPermission
	meta.View(func(st *state.State) {
		permission, _ = st.Permission(user, vhost)
		topics = st.UserTopics(vhost, user)
	})
	if p := permission; p != nil {
		s.resources = patterns{Configure: {text: p.Configure}, Write: {text: p.Write}, Read: {text: p.Read}}
	}
	if len(topics) > 0 {
		s.topics = map[string]patterns{}
		read, write := placeholderValues(login, vhost, Read), placeholderValues(login, vhost, Write)
		for _, t := range topics {
			s.topics[t.Exchange] = patterns{Write: {text: pcre.Fill(t.Write, write)}, Read: {text: pcre.Fill(t.Read, read)}}
		}
	}
	return s
}

// placeholderValues returns the values of the placeholders in a topic permission.
func placeholderValues(login door.User, vhost, permission string) map[string]string {
	values := map[string]string{"{username}": login.Name, "{vhost}": vhost, "{client_id}": login.ClientID}
	q := door.PermissionQuery{Kind: door.KindTopic, Permission: permission}
	// A variable stays unfilled if its value is empty, or would act as a wildcard in a binding key (see CanSubstitute).
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" || !q.CanSubstitute(value) })
	return values
}

// allows reports whether the permissions allow an access. An exchange without a topic permission allows every routing key. The results for
// queues and exchanges are cached.
func (s *storedPermissions) allows(q door.PermissionQuery) bool {
	switch q.Kind {
	case door.KindVHost:
		return s.resources != nil
	case door.KindTopic:
		rule, restricted := s.topics[q.Name]
		if !restricted {
			return true
		}
		ok, _ := rule[q.Permission].match(q.RoutingKey)
		return ok
	}
	key := resource{q.Permission, q.Name}
	if ok, known := s.answers[key]; known {
		return ok
	}
	ok, err := s.resources[q.Permission].match(q.Name)
	if err == nil { // a match that timed out may succeed the next time
		if len(s.answers) >= maxAnswers {
			clear(s.answers)
		}
		s.answers[key] = ok
	}
	return ok
}

// match reports whether name matches. The result is false for a nil pattern and on an error. An empty pattern means "^$", not "everything".
func (p *pattern) match(name string) (bool, error) {
	if p == nil {
		return false, nil
	}
	if p.text == ".*" {
		return true, nil
	}
	if p.matcher == nil && p.invalid == nil {
		p.matcher, p.invalid = policy.StoredMatcher(cmp.Or(p.text, "^$"))
	}
	if p.invalid != nil {
		return false, p.invalid
	}
	return p.matcher.Match(name)
}
