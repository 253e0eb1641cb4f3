package catalog

import (
	"slices"

	"warren/metadata/state"
)

// StillAbsent filters the objects that a cluster lacked when a restore was planned. It leaves out those that somebody has set to another
// value since, so that the restore does not overwrite that value, and describes them in kept. mapping is as in WithNodes, and overDefaults
// as in Compare.
func StillAbsent(objects []Object, now *state.State, mapping map[string]string, overDefaults bool) (absent []Object, kept []string, _ error) {
	present, err := Export(now)
	if err != nil {
		return nil, nil, err
	}
	mapped, _, err := WithNodes(objects, mapping)
	if err != nil {
		return nil, nil, err
	}
	last := map[[4]string]Object{} // WithLimitsLifted lists a limit twice, and the last form counts
	for _, o := range mapped {
		last[keyOf(o)] = o
	}
	_, differing := Compare(mapped, present, overDefaults)
	differing = slices.DeleteFunc(differing, func(o Object) bool {
		// declaring an existing queue, exchange or binding overwrites nothing
		return o.Kind == Queue || o.Kind == Exchange || o.Kind == Binding || !sameDefinition(o, last[keyOf(o)])
	})
	for _, o := range differing {
		kept = append(kept, Describe(o))
	}
	return Without(slices.Clone(objects), differing), kept, nil
}
