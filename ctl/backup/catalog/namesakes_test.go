package catalog

import (
	"slices"
	"testing"

	"warren/ctl/admin"
	"warren/metadata/state"
)

func TestUsersThatJSONHasMergedGetNoRights(t *testing.T) {
	user := admin.Definition{Section: admin.SectionUsers, JSON: `{"name":"caf\ufffd","password_hash":"","tags":[]}`}
	objects, lost, err := FromDefinitions([]admin.Definition{
		{Section: admin.SectionVHosts, JSON: `{"name":"/"}`}, user, user,
		{Section: admin.SectionPermissions, JSON: `{"user":"caf\ufffd","vhost":"/","configure":".*","write":".*","read":".*"}`},
	}, "cluster")
	grants := slices.ContainsFunc(objects, func(o Object) bool { _, is := command[*state.SetPermission](o); return is })
	if err != nil || len(lost) != 1 || grants {
		t.Errorf("grants: %v; lost: %q; %v", grants, lost, err)
	}
}
