package analysis

import (
	"encoding/json"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions/check"
	"warren/metadata/state"
)

// A new cluster gets a default user, permissions, policies and limits from its configuration. A restore changes no object that exists, so
// those defaults would win over the backup's, and an initial password would outlive a later one. This file finds the defaults that a
// restore may remove first.

// IsUnused reports whether a cluster still has only its first virtual host, and no queue.
func IsUnused(s *state.State) bool { return s.QueueCount() == 0 && len(s.Vhosts()) == 1 }

// UntouchedDefaults returns the default objects from the configuration (o.Defaults) that are still unchanged and unused, so that a restore
// may replace them. A virtual host that has queues counts as used, and so does a user with permissions in such a virtual host.
func UntouchedDefaults(now *state.Image, vhost string, o check.Options) (all []catalog.Object, _ error) {
	s, atWork := now.State(), map[string]bool{} // atWork: the users with permissions where there are queues
	if _, exists := s.Vhost(vhost); !exists {
		return nil, nil
	}
	for _, p := range s.AllPermissions() {
		atWork[p.User] = atWork[p.User] || len(s.VhostQueues(p.Vhost)) > 0
	}
	inUse := len(s.VhostQueues(vhost)) > 0
	defaults, err := o.Defaults(vhost)
	if err != nil {
		return nil, fmt.Errorf("find the defaults of the first virtual host: %w", err)
	}
	for _, d := range defaults {
		// A default is untouched if importing it again would change nothing.
		if check.File([]admin.Definition{d}, now.State(), o).Report.Unchanged == 0 {
			continue
		}
		var of struct{ VHost, Name, User, Component string }
		if err := json.Unmarshal([]byte(d.JSON), &of); err != nil {
			return nil, fmt.Errorf("read a default of the section %s: %w", d.Section, err)
		}
		switch {
		case d.Section == admin.SectionUsers && !atWork[of.Name]:
			all = append(all, catalog.Object{Kind: catalog.User, Name: of.Name})
		case inUse: // the other defaults belong to the virtual host, and stay
		case d.Section == admin.SectionPermissions:
			all = append(all, catalog.Object{Kind: catalog.Permission, VHost: of.VHost, Name: of.User})
		case of.Component == check.ComponentOperator:
			all = append(all, catalog.Object{Kind: catalog.OperatorPolicy, VHost: of.VHost, Name: of.Name})
		case of.Component == check.ComponentLimits:
			all = append(all, catalog.Object{Kind: catalog.VHostLimits, VHost: of.VHost})
		}
	}
	return all, nil
}
