package catalog

import (
	"slices"

	"warren/metadata/state"
)

// StillAbsent takes objects that a cluster lacked when a restore was planned, and leaves out those that somebody has set to another value
// since. kept describes them. mapping is as in WithNodes, and overDefaults as in Compare.
func StillAbsent(objects []Object, now *state.State, mapping map[string]string, overDefaults bool) (absent []Object, kept []string, _ error) {
	present, err := Export(now)
	if err != nil {
		return nil, nil, err
	}
	mapped, _, err := WithNodes(objects, mapping)
	if err != nil {
		return nil, nil, err
	}
	last := map[[4]string]Object{} // AroundLimits gives two forms of one object
	for _, o := range mapped {
		last[keyOf(o)] = o
	}
	_, differing := Compare(mapped, present, overDefaults)
	differing = slices.DeleteFunc(differing, func(o Object) bool {
		return o.Kind == Queue || o.Kind == Exchange || o.Kind == Binding || !same(o, last[keyOf(o)]) // a declaration overwrites nothing
	})
	for _, o := range differing {
		kept = append(kept, Describe(o))
	}
	return Without(slices.Clone(objects), differing), kept, nil
}
