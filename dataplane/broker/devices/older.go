package devices

import (
	"context"
	"fmt"
	"math"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
	"warren/retry"
)

// Nodes of version 0.3 know no stamps: a question ends all connections of its identity. So it must not outlive its own
// connection, and nobody is let in before all nodes have answered.

const callEvict = "devices.evict"

func registerOlder(handle func(method string, h link.CallHandler), present func() *Service) {
	handle(callEvict, link.Answer(func(ctx context.Context, id identity) (bool, error) {
		s := present()
		if s == nil {
			return true, nil
		}
		all, _ := s.rivals(id, stamp{Clock: math.MaxInt64})
		return true, evict(ctx, all)
	}))
}

// claimBesideOlderNodes is Claim without state.FeatureRelease4.
func (d *Device) claimBesideOlderNodes(ctx context.Context) error {
	s := d.service
	// This shows a node that has just come up, and may have the client. One that comes later finds the claim.
	if err := s.cfg.Node.CatchUp(ctx); err != nil {
		return err
	}
	if !s.enabled(state.FeatureRelease3) {
		return door.Errorf(door.NotImplemented, "MQTT needs the feature flag %s: upgrade all nodes, and run "+
			"'rabbitmqctl enable_feature_flag all'", state.FeatureRelease3)
	}
	older, _ := s.rivals(d.id, d.stamp)
	if err := evict(ctx, older); err != nil {
		return err
	}
	var all errgroup.Group
	for _, n := range s.upNodes() {
		if node := (protocol.NodeID{Name: n.Name, Incarnation: n.Incarnation}); !n.Witness && n.Name != s.cfg.Self.Name {
			all.Go(func() error { return s.evictAllAt(ctx, node, d.id) })
		}
	}
	return all.Wait()
}

func (s *Service) evictAllAt(ctx context.Context, node protocol.NodeID, id identity) error {
	err := retry.While(ctx, func() bool { return s.cfg.Node.Up(node) }, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, endingWait) // the call adds its round trip
		defer cancel()
		_, err := link.Ask[bool](ctx, s.cfg.Links, node.Name, callEvict, id)
		return err
	})
	if err != nil {
		return fmt.Errorf("end the client's connections at %s: %w", node.Name, err)
	}
	return nil
}

func (s *Service) enabled(feature string) (enabled bool) {
	s.cfg.Node.View(func(st *state.State) { enabled = st.FeatureEnabled(feature) })
	return enabled
}
