package adopt

import (
	"context"
	"errors"
	"slices"

	"warren/ctl/admin"
	"warren/metadata/parameter"
)

// This file gathers the reasons to refuse a move before it begins: addresses of different clusters, clients that still use the old cluster,
// queues that cannot exist at the destination, unsupported definitions, and risks that the operator has not accepted. They are reported
// together, so that the operator can remove all of them before the next attempt.

// CheckMove answers admin.CheckAdoptionMove. It returns the reasons for which a switch to Warren, or the move back, would be refused.
func (s *Service) CheckMove(ctx context.Context, c admin.AdoptionChange) error {
	r, err := s.record(c.VHost)
	// Nothing is checked while a move is under way, or if the virtual host is already served where the move would take it. r.Here means
	// that Warren serves it.
	if err != nil || r.Phase != parameter.Settled || r.Here != c.Back {
		return err
	}
	var settings []entry
	if !c.Back {
		if settings, err = s.old(r).settings(ctx); err != nil || !hasVHost(settings, r.vhost) {
			return err
		}
	}
	_, err = s.obstacles(ctx, r, c, settings, false)
	return err
}

// obstacles inspects a virtual host, and returns every reason against its move in one error. settings are the old cluster's definitions,
// which only a switch to Warren needs. next says that the move begins at once, so that its own import will report unsupported definitions.
func (s *Service) obstacles(ctx context.Context, r record, c admin.AdoptionChange, settings []entry, next bool) (e inventory, err error) {
	if err := s.old(r).checkSingleCluster(ctx); err != nil {
		return e, err
	}
	from := s.old(r)
	from.movedFirst = c.Earlier // these virtual hosts move first, so their links will be gone
	// has is a snapshot of the old cluster's queues and clients. clientsLeft is an error if clients still use that cluster directly.
	has, clientsLeft := from.checkNoClients(ctx, c.IgnoreClients)
	if !has.Known { // the old cluster has not answered
		return e, clientsLeft
	}
	home, other := s.sides(r) // home serves the clients now, and other is the destination
	if c.Back {
		has, err = takeSnapshot(ctx, home)
	}
	if err != nil {
		return e, err
	}
	e, err = takeInventory(ctx, home, has)
	if c.Back {
		e.unmovableLinks = s.linksToUnadoptedVHosts(r.vhost)
		if err == nil {
			e.release, err = s.old(r).release(ctx)
		}
	} else if err == nil {
		e.linkedToOldNodes = r.linksToOldNodes(e.links)
		e.foreignLinks, err = s.old(r).foreignLinks(ctx, c.Earlier)
	}
	e.back = c.Back
	if err == nil {
		e.types, err = other.exchangeTypes(ctx)
	}
	if err == nil {
		e.destinationQueues, err = predictDestination(ctx, home, other, e.queues, r)
	}
	if err == nil {
		e.topology, err = e.topology.withDivertingExchanges(ctx, other)
	}
	// These two comparisons feed only findings of the risk "limits", so they are skipped if the operator has accepted that risk.
	if err == nil && !slices.Contains(c.Accept, "limits") {
		err = e.compareAlternates(ctx, home, other, r)
		e.displaced = s.streamsAtRetentionRisk(ctx, r.vhost, queuePairs(e.queues, e.destinationQueues))
	}
	if err != nil {
		return e, errors.Join(clientsLeft, err)
	}
	err = errors.Join(clientsLeft, e.checkStreamTypes(), e.checkReservedNames(), e.accepted(c.Accept))
	if !c.Back && (err != nil || !next) { // otherwise the move's own import reports unsupported definitions
		err = errors.Join(err, s.checkSupported(ctx, r, settings))
	}
	return e, err
}
