package catalog

import (
	"encoding/json"
	"fmt"
	"slices"

	"warren/ctl/admin"
)

// withoutAmbiguousRights leaves out the users that are defined twice, and the permissions of such users and of virtual hosts that are
// defined twice. Names that differ only in bytes that are not UTF-8 become equal in JSON, so one user could get the rights of another.
func (c *converter) withoutAmbiguousRights(all []admin.Definition) []admin.Definition {
	read := func(d admin.Definition) (names struct{ Name, User, VHost string }) {
		_ = json.Unmarshal([]byte(d.JSON), &names) // the import reports unreadable definitions
		return names
	}
	users, vhosts := map[string]int{}, map[string]int{}
	counts := map[string]map[string]int{admin.SectionUsers: users, admin.SectionVHosts: vhosts}
	for _, d := range all {
		if count := counts[d.Section]; count != nil {
			name := read(d).Name
			count[name]++
			if count[name] == 2 {
				c.lost = append(c.lost, fmt.Sprintf("several %s have the name %q in the backup, so their rights are left out", d.Section, name))
			}
		}
	}
	return slices.DeleteFunc(all, func(d admin.Definition) bool {
		switch d.Section {
		case admin.SectionUsers:
			return users[read(d).Name] > 1
		case admin.SectionPermissions, admin.SectionTopicPermissions:
			names := read(d)
			return users[names.User] > 1 || vhosts[names.VHost] > 1
		}
		return false
	})
}
