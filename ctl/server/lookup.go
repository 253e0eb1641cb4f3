package server

import (
	"warren/ctl/admin"
	"warren/metadata/state"
)

// namedOrAll returns the object with the name, if there is one, or all objects if the name is empty. It lets a request about one object
// use the handler of a list at the cost of one look-up.
func namedOrAll[T any](name string, find func(name string) (T, bool), all func() []T) []T {
	if name == "" {
		return all()
	}
	if object, exists := find(name); exists {
		return []T{object}
	}
	return nil
}

// permissionsFor returns the permissions among which are all that the query selects.
func permissionsFor(s *state.State, q admin.AccessQuery) []*state.Permission {
	if !q.ByHost || !q.ByUser {
		return s.AllPermissions()
	}
	if p, exists := s.Permission(q.User, q.VHost); exists {
		return []*state.Permission{p}
	}
	return nil
}

// topicPermissionsFor is permissionsFor for topic permissions.
func topicPermissionsFor(s *state.State, q admin.AccessQuery) []*state.TopicPermission {
	if q.ByHost && q.ByUser {
		return s.UserTopics(q.VHost, q.User)
	}
	return s.TopicPermissions()
}
