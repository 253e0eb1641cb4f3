package broker

import (
	"errors"
	"fmt"

	"warren/dataplane/broker/cluster/membership"
	"warren/metadata/state"
)

// Rehearse simulates the start of a node that is not running, and returns its metadata as they would be once it is up. stored are the
// metadata on its disk, or nil for a new cluster. The error is one with which the real start would fail.
func Rehearse(cfg Config, stored *state.State) (*state.State, error) {
	s := stored
	var steps []state.Command
	if s == nil {
		s = state.New()
	}
	if s.ClusterID() == "" {
		init, err := cfg.initCluster()
		if err != nil {
			return nil, err
		}
		steps = append(steps, init)
	}
	if cfg.Witness {
		if err := membership.RefuseWitness(s, cfg.Node, cfg.DataDir); err != nil {
			return nil, err
		}
	}
	// A new node begins above the incarnations of all forgotten nodes, because it may reuse the name of one.
	up := &state.NodeUp{Node: cfg.Node, Incarnation: s.ForgottenIncarnation() + 1, Witness: cfg.Witness}
	up.Versions.Features = cfg.features()
	if self, known := s.Node(cfg.Node); known {
		up.Incarnation, up.EndedIncarnation = self.Incarnation+1, self.Incarnation
		steps = append(steps, &state.SetDraining{Node: cfg.Node})
	}
	for _, cmd := range append(steps, up) {
		data, err := state.Encode(cmd, state.Request{})
		if err != nil {
			return nil, fmt.Errorf("rehearse the start: %w", err)
		}
		// Only a missing feature fails the rehearsal, because a real start tries again after any other refusal.
		if r, _ := s.Apply(s.Index()+1, data); cmd == up && errors.Is(r.Refusal(), state.ErrFeature) {
			return nil, fmt.Errorf("this version is too old for the cluster: %w", r.Refusal())
		}
	}
	return s, nil
}
