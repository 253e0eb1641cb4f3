package catalog

import (
	"slices"
	"testing"
)

func TestWithoutRemovedRights(t *testing.T) {
	user := func(name string) Object { return Object{Kind: User, Name: name} }
	permit := func(name, vhost string) Object { return Object{Kind: Permission, Name: name, VHost: vhost} }
	topic := Object{Kind: TopicPermission, Name: "app", VHost: "deleted", Detail: "x"}
	present := []Object{user("app"), {Kind: VHost, VHost: "/"}}
	missing := []Object{{Kind: VHost, VHost: "deleted"}, {Kind: VHost, VHost: "forgotten"}, {Kind: UserLimits, Name: "app"}}
	gone := []Object{user("left"), permit("left", "deleted"), permit("app", "/"), permit("app", "forgotten")}
	wanted := slices.Concat(present, missing, gone, []Object{{Kind: UserLimits, Name: "left"}, permit("app", "deleted")})

	// The topic permission is newer than the backup, and restricts the user. The vhost "/" was deleted once, and exists again.
	kept, removed := WithoutRemovedRights(wanted, present, []Object{permit("app", "deleted"), topic, permit("app", "/")})
	same := func(a, b Object) bool { return keyOf(a) == keyOf(b) }
	if !slices.EqualFunc(kept, slices.Concat(present, missing, []Object{permit("app", "deleted"), topic}), same) {
		t.Errorf("it keeps %v", kept)
	}
	if !slices.EqualFunc(removed, gone, same) {
		t.Errorf("it leaves out %v", removed)
	}
}
