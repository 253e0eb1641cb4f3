package catalog

import (
	"bytes"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/metadata/state"
)

// This file finds the users, permissions and policies in which a node's load_definitions would win over a backup. It tries the import on the
// backup's metadata, so a password in clear text is compared with the backup's hash, and the file's layout does not matter.

// LoadedFile is the definitions that a node loads at its start.
type LoadedFile struct {
	// All are the file's definitions, and NextStart the part that the node's next start would import again.
	All, NextStart []admin.Definition
	// MapNodes and Hash are as in check.Options.
	MapNodes map[string]string
	Hash     func(password string) ([]byte, error)
}

// Overridden returns a sentence for each object in which the file would win if the backup's objects, saved, were restored into the cluster.
// The file wins if it differs from the backup, and either the cluster has the file's version now or the next start imports that version.
func Overridden(saved []Object, cluster *state.State, f LoadedFile) (sentences []string, _ error) {
	backup, err := metadataOf(saved)
	if err != nil {
		return nil, err
	}
	present, err := Export(cluster)
	if err != nil {
		return nil, err
	}
	differing := f.changes(f.All, backup)
	// The cluster has the file's version of an object if an import would not change it. A restore replaces a new cluster's defaults.
	present = slices.DeleteFunc(present, isDefault)
	inForce, later := keysOf(Without(present, objectsOf(f.changes(f.All, cluster)))), keysOf(objectsOf(f.changes(f.NextStart, backup)))
	inBackup := keysOf(saved)
	// If the backup's cluster had imported the same users and permissions, then those that the backup lacks were removed on purpose.
	sameRights := hasSameRightsMark(backup, cluster)
	var added []state.Command // the file's policies that the backup lacks
	for _, c := range differing {
		switch key := keyOf(c.Object); {
		case !inForce[key] && !later[key]:
		case inBackup[key]:
			sentences = append(sentences, Describe(c.Object)+": the file differs from the backup")
		case IsPolicy(c.Object):
			added = append(added, c.command)
		case sameRights:
			sentences = append(sentences, Describe(c.Object)+": the backup's cluster had removed that, and the file brings it back")
		}
	}
	displacing, err := displacingPolicies(backup, added)
	return append(sentences, displacing...), err
}

// change is a user, permission or policy that an import creates or changes.
type change struct {
	Object  // without commands
	command state.Command
}

// changes returns the users, permissions and policies that an import of the definitions would create or change in the metadata.
func (f LoadedFile) changes(all []admin.Definition, now *state.State) (changes []change) {
	all = slices.DeleteFunc(slices.Clone(all), func(d admin.Definition) bool {
		return d.Section == admin.SectionQueues || d.Section == admin.SectionExchanges || d.Section == admin.SectionBindings
	})
	for _, cmd := range check.File(all, now.Clone(), check.Options{SkipRefused: true, MapNodes: f.MapNodes, Hash: f.Hash}).Commands {
		var o Object
		switch c := cmd.(type) {
		case *state.PutUser:
			if was, ok := now.User(c.User.Name); ok && sameUser(was, &c.User) {
				continue
			}
			o = Object{Kind: User, Name: c.User.Name}
		case *state.SetPermission:
			o = Object{Kind: Permission, VHost: c.Permission.Vhost, Name: c.Permission.User}
		case *state.SetTopicPermission:
			o = Object{Kind: TopicPermission, VHost: c.Permission.Vhost, Name: c.Permission.User, Detail: c.Permission.Exchange}
		case *state.SetPolicy:
			o = Object{Kind: Policy, VHost: c.Policy.Vhost, Name: c.Policy.Name}
			if c.Operator {
				o.Kind = OperatorPolicy
			}
		default:
			continue
		}
		changes = append(changes, change{o, cmd})
	}
	return changes
}

// sameUser reports whether two users have the same password hash and the same tags, in any order.
func sameUser(a, b *state.User) bool {
	return bytes.Equal(a.PasswordHash, b.PasswordHash) && slices.Equal(slices.Sorted(slices.Values(a.Tags)), slices.Sorted(slices.Values(b.Tags)))
}

func objectsOf(changes []change) (objects []Object) {
	for _, c := range changes {
		objects = append(objects, c.Object)
	}
	return objects
}

// hasSameRightsMark reports whether two clusters have last imported the same users and permissions from load_definitions.
func hasSameRightsMark(a, b *state.State) bool {
	return slices.ContainsFunc(a.Globals(), func(mark *state.Global) bool {
		same := func(other *state.Global) bool { return other.Name == mark.Name && other.Value == mark.Value }
		return mark.Name == admin.ImportedRightsParameter && slices.ContainsFunc(b.Globals(), same)
	})
}

// displacingPolicies returns a sentence for each of the added policies that would take a queue from the policy that it has.
func displacingPolicies(before *state.State, added []state.Command) (sentences []string, _ error) {
	after, err := afterImport(before, added)
	if err != nil {
		return nil, err
	}
	named := map[[4]string]bool{}
	note := func(kind string, q *state.Queue, was, now string) {
		o := Object{Kind: kind, VHost: q.Vhost, Name: now}
		if was != "" && was != now && !named[keyOf(o)] {
			named[keyOf(o)] = true
			sentences = append(sentences, fmt.Sprintf("%s: only the file has it, and it replaces the backup's %q for queues such as %q", Describe(o), was, q.Name))
		}
	}
	for _, q := range before.Queues() {
		if now, ok := after.QueueByID(q.ID); ok {
			note(Policy, q, q.Policy, now.Policy)
			note(OperatorPolicy, q, q.OperatorPolicy, now.OperatorPolicy)
		}
	}
	return sentences, nil
}
