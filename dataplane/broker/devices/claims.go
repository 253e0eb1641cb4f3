package devices

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// A new connection notes its claim on its own node, and then has every node that is up end the others of its identity. Of two
// that do so at the same moment at least one finds the other, so never both go on. On one node the later of them does.

const callEvict = "devices.evict"

// evictAttempt is after how long a claim looks whether the node that it waits for has been declared down.
const evictAttempt = 500 * time.Millisecond

// Register answers the other nodes for the service that is present, which may be nil. The links must not have been started yet.
func Register(handle func(method string, h link.CallHandler), present func() *Service) {
	handle(callEvict, link.Answer(func(ctx context.Context, id identity) (bool, error) {
		if s := present(); s != nil {
			return true, s.evict(ctx, id, nil)
		}
		return true, nil
	}))
}

// Claim implements door.Device.
func (d *Device) Claim(ctx context.Context) error {
	s := d.service
	var others []protocol.NodeID
	var enabled bool
	s.mu.Lock()
	s.claims[d.id] = append(s.claims[d.id], d)
	s.mu.Unlock()
	// This shows a node that has just come up, and may have the client. One that comes later finds the claim.
	if err := s.cfg.Node.CatchUp(ctx); err != nil {
		return err
	}
	s.cfg.Node.View(func(st *state.State) {
		enabled = st.FeatureEnabled(state.FeatureRelease3)
		for _, n := range st.Nodes() {
			if n.Status.Up() && !n.Witness && n.Name != s.cfg.Self.Name {
				others = append(others, protocol.NodeID{Name: n.Name, Incarnation: n.Incarnation})
			}
		}
	})
	if !enabled {
		return door.Errorf(door.NotImplemented, "MQTT needs the feature flag %s: upgrade all nodes, and run "+
			"'rabbitmqctl enable_feature_flag all'", state.FeatureRelease3)
	}
	if err := s.evict(ctx, d.id, d); err != nil {
		return err
	}
	for _, node := range others {
		if err := s.evictAt(ctx, node, d.id); err != nil {
			return err
		}
	}
	return nil
}

// evictAt waits for a silent node until it is declared down, which ends all its connections.
func (s *Service) evictAt(ctx context.Context, node protocol.NodeID, id identity) error {
	for s.cfg.Node.Up(node) {
		attempt, cancel := context.WithTimeout(ctx, evictAttempt)
		_, err := link.Ask[bool](attempt, s.cfg.Links, node.Name, callEvict, id)
		cancel()
		if err == nil {
			return nil
		}
		if ended := pause(ctx); ended != nil {
			return fmt.Errorf("end the client's connections at %s: %w", node.Name, errors.Join(err, ended))
		}
	}
	return nil
}

// evict ends this node's connections of an identity that have claimed it before one, or all for nil, and waits until they are gone.
func (s *Service) evict(ctx context.Context, id identity, before *Device) error {
	s.mu.Lock()
	claims := slices.Clone(s.claims[id])
	s.mu.Unlock()
	if i := slices.Index(claims, before); i >= 0 {
		claims = claims[:i]
	}
	for _, d := range claims {
		d.sink.TakenOver()
	}
	for _, d := range claims {
		select {
		case <-d.gone:
		case <-ctx.Done():
			return fmt.Errorf("wait for the client's last connection to end: %w", context.Cause(ctx))
		}
	}
	return nil
}

func (s *Service) unclaim(d *Device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claims[d.id] = slices.DeleteFunc(s.claims[d.id], func(other *Device) bool { return other == d })
	if len(s.claims[d.id]) == 0 {
		delete(s.claims, d.id)
	}
}
