package catalog

import (
	"slices"

	"warren/metadata/state"
)

// This file finds the users and rights that a cluster has removed since its backup. The deletion of a virtual host removes the permissions
// in it too, but takes no access away on purpose. So a restored virtual host gets the rights that it had at its deletion.

// RightsAtDeletion lists the permissions and topic permissions that each deleted virtual host had at its last deletion, except those of
// users that were deleted since.
func RightsAtDeletion(s *state.State) ([]Object, error) {
	e, listed := &exporter{s: s}, map[string]bool{}
	for _, t := range slices.Backward(s.Tombstones()) {
		if t.Definitions != nil && !listed[t.Vhost] {
			listed[t.Vhost] = true
			e.rights(t.Definitions.Permissions, t.Definitions.Topics)
		}
	}
	return e.objects, e.err
}

// MissingVHosts returns the set of the wanted virtual hosts that are not present.
func MissingVHosts(wanted, present []Object) map[string]bool {
	has, missing := keysOf(present), map[string]bool{}
	for _, o := range wanted {
		if o.Kind == VHost && !has[keyOf(o)] {
			missing[o.VHost] = true
		}
	}
	return missing
}

// WithoutRemovedRights splits the wanted objects of a cluster's own backup into those to restore, and the users and rights that the cluster
// has removed. The rights in a missing virtual host are replaced with those in atDeletion, which is the result of RightsAtDeletion.
func WithoutRemovedRights(wanted, present, atDeletion []Object) (kept, removed []Object) {
	missing := MissingVHosts(wanted, present)
	atDeletion = slices.DeleteFunc(slices.Clone(atDeletion), func(o Object) bool { return !missing[o.VHost] })
	has, replaced := keysOf(present), keysOf(atDeletion)
	for _, o := range wanted {
		isAccess := o.Kind == User || o.Kind == Permission || o.Kind == TopicPermission
		switch {
		case replaced[keyOf(o)]:
		case o.Kind == UserLimits && !has[keyOf(Object{Kind: User, Name: o.Name})]: // the limits go with their user
		case isAccess && !has[keyOf(o)]:
			removed = append(removed, o)
		default:
			kept = append(kept, o)
		}
	}
	return append(kept, atDeletion...), removed
}
