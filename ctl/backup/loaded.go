package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
)

// A node imports the file of load_definitions before a restore can begin, and a restore changes no definition that exists. So that file's
// passwords, permissions and policies would silently replace the backup's, although the file is often much older.

// checkLoadedDefinitions refuses to restore a whole cluster if a node's load_definitions would win over the backup. A related cluster's own
// definitions are newer than the backup's, and a resumed restore has passed the check.
func (s *objectSet) checkLoadedDefinitions(ctx context.Context, present []catalog.Object) error {
	nodes := s.loadingNodes(present)
	if len(nodes) == 0 || !s.isWhole() || s.isRelated() || s.out.Resumed {
		return nil
	}
	mapped, _, err := catalog.WithNodes(s.wanted, s.MapNodes)
	if err != nil {
		return err
	}
	packed, err := catalog.Pack(mapped)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		var overridden []string
		err := s.cluster.withAnyNode(ctx, slowTimeout, func(ctx context.Context, n admin.Node) (err error) {
			overridden, err = admin.BackupOverridden.All(ctx, n, admin.BackupOverriddenRequest{Node: node, Packed: packed})
			return err
		})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil: // a node that is down must not block the restore in an emergency
			s.warnOnce(fmt.Sprintf("the load_definitions of %s could not be compared with the backup, and its users and policies win where "+
				"they differ: %v (read the notes on definitions that differ)", node, err))
		case len(overridden) > 0:
			return overriddenError(node, overridden)
		}
	}
	return nil
}

// loadingNodes returns the nodes that are known to have load_definitions. Each import leaves a mark with the name of its node.
func (s *objectSet) loadingNodes(present []catalog.Object) []string {
	own, marks := s.cluster.info, map[string]bool{}
	for _, o := range present {
		if o.Kind == catalog.Global {
			marks[o.Name] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(own.Addresses)), func(node string) bool {
		if node == own.Node {
			return !own.LoadsDefinitions
		}
		return !marks[admin.ImportedParameter+":"+node]
	})
}

func overriddenError(node string, overridden []string) error {
	const most = 20
	if more := len(overridden) - most; more > 0 {
		overridden = append(overridden[:most], fmt.Sprintf("and %d more", more))
	}
	return admin.Errorf(admin.CodeRefused, "nothing was restored, because the load_definitions of %s would win over the backup:\n  %s\n"+
		"Start the new cluster with empty data directories and without load_definitions, restore again, and update the file before you add "+
		"the setting again. To keep the file's users and policies instead, restore single virtual hosts with --vhost",
		node, strings.Join(overridden, "\n  "))
}
