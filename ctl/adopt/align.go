package adopt

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/base/info"
	"warren/dataplane/exchange"
)

// This file aligns the topology: it gives the other cluster the home's exchanges, queues and bindings, and removes the bindings that the
// home has dropped. Otherwise moved messages would find no queue, and publishes after the cutover would be routed differently. In this
// file, want is the topology that the other cluster should have, and have is its present one.

// alignTopology makes the exchanges, queues and bindings of the other cluster match those of home, the cluster that serves the clients. It returns
// the part of the home's topology that moves. It deletes no queue.
func alignTopology(ctx context.Context, home, other side) (want topology, err error) {
	var have topology
	var types []string
	g, both := errgroup.WithContext(ctx)
	g.Go(func() (err error) { want, err = home.topology(both); return err })
	g.Go(func() (err error) { have, err = other.topology(both); return err })
	g.Go(func() (err error) { types, err = other.exchangeTypes(both); return err })

	if err := g.Wait(); err != nil {
		return want, err
	}
	if want, err = targetTopology(ctx, home, want, have, types); err != nil {
		return want, err
	}
	atHome := want.objects()
	// An exchange that only the other cluster has could not be copied again, so no deletion may remove it or its bindings. own.of returns
	// such an exchange that the deletion of an object would affect, or the zero object.
	own := have.dependents(func(o object) bool { return o.kind == kindExchange && !atHome[o] })
	// An exchange is precious, and is not deleted, if its deletion would affect such an exchange, or if it delays messages. Deleting a
	// delayed exchange would delete its messages, and not all of them can be counted.
	precious := func(x info.Exchange) bool {
		return x.Type == exchange.Delayed || own.of(object{kindExchange, x.Name}) != object{}
	}
	// The home has redeclared the outdated exchanges with other properties. All but the precious ones are deleted here, and rebind declares
	// them anew.
	outdated := have.outdated(want)
	if replaced := except(outdated, precious); len(replaced) > 0 {
		if have, err = deleteExchanges(ctx, other, replaced, want.without(have).Queues); err != nil {
			return want, err
		}
	}
	// Leave out the MQTT subscriptions, bindings and arguments that RabbitMQ would not accept.
	want = want.withPortableSubscriptions(have).declarable(have)
	if err := rebind(ctx, other, have, want, own); err != nil {
		return want, err
	}
	if kept := filterMap(outdated, func(x info.Exchange) (string, bool) { return x.Name, precious(x) }); len(kept) > 0 {
		return want, fmt.Errorf("these exchanges have other properties in the other cluster, where they delay messages or are bound to an "+
			"exchange that cannot be replaced; delete them there when no message waits for them: %s", listNames(kept))
	}
	return want, nil
}

// alignDuringMove calls alignTopology, and also replaces Warren's empty queues whose properties differ from the home's. No such queue
// exists when a switch begins, so a client has redeclared it since, and the outdated limits could drop its messages.
func alignDuringMove(ctx context.Context, home, other side) (topology, error) {
	t, err := alignTopology(ctx, home, other)
	warren, isHere := other.(warrenSide) // only Warren's queues are replaced
	if err != nil || !isHere {
		return t, err
	}
	differingQueues := t.differingQueues()
	deleted, err := warren.deleteDiffering(ctx, except(t.Queues, func(q queue) bool {
		_, found := slices.BinarySearch(differingQueues, q.Name)
		return !found
	}))
	if err != nil || !deleted {
		return t, err
	}
	return alignTopology(ctx, home, other)
}

// targetTopology returns the topology that the destination should have: the part of whole, the home's topology, that the destination's exchange
// types allow. have is the destination's current topology. The result also lists the destination's objects that keep their bindings, and
// the notes for the operator.
func targetTopology(ctx context.Context, home side, whole, have topology, types []string) (want topology, err error) {
	want = whole.withExchangeTypes(types)
	// Remember the destination's queues, and its exchanges that divert messages to streams or to queues which do not move.
	want.destinationQueues, want.isOldCluster, want.diverting = have.Queues, whole.isOldCluster, have.feedsStaying
	// Objects that only the destination has lose the bindings that the home lacks (stale ones). Objects that one of the clusters cannot
	// have keep their bindings, since their absence does not mean that they were deleted.
	extra := have.without(whole)
	if want.keepBindings, err = home.unsupportedObjects(ctx, extra.destinationsOf(have.stale(want))); err != nil {
		return want, err
	}
	maps.Copy(want.keepBindings, whole.without(want).objects())
	var unbound []string
	for o := range extra.destinationsOf(have.stale(want)).objects() {
		unbound = append(unbound, fmt.Sprintf("%s '%s'", o.kind, o.name))
	}
	slices.Sort(unbound)
	if len(unbound) > 0 {
		want.notes = append(want.notes, "only the destination has these, so they are unbound from the exchanges that move; "+
			"bind them again if they should get messages: "+listNames(unbound))
	}
	diverts := func(x info.Exchange) (string, bool) {
		return x.Name, exchange.Hashes(x.Type) && want.diverting[x.Name]
	}
	if hashes := filterMap(want.Exchanges, diverts); len(hashes) > 0 {
		want.notes = append(want.notes, "these hash exchanges lead to streams or temporary queues at the destination, which get a share of the new "+
			"messages; waiting ones stay in their queues: "+listNames(hashes))
	}
	if inexact := want.inexact(); len(inexact) > 0 {
		want.notes = append(want.notes, inexactBindings+": "+listNames(inexact))
	}
	return want, nil
}

// rebind changes a side's topology from have to want: it removes stale bindings and declares what is missing. Removals come first, because
// a hash exchange ignores a second binding of a queue. But a binding whose removal could delete its auto-delete exchange is removed last,
// and only if that exchange gets another binding.
func rebind(ctx context.Context, of side, have, want topology, own dependents) (err error) {
	stale := have.stale(want)
	if first := except(stale, own.riskyToUnbind); len(first) > 0 {
		if err = of.unbind(ctx, first); err == nil {
			have, err = of.topology(ctx) // an auto-delete exchange goes with its last binding
		}
	}
	if lacking := want.without(have); err == nil && len(lacking.objects()) > 0 {
		err = of.declare(ctx, lacking)
	}
	last := except(stale, func(b binding) bool {
		return !own.riskyToUnbind(b) || !slices.ContainsFunc(want.Bindings, func(other binding) bool { return other.Source == b.Source })
	})
	if err == nil && len(last) > 0 {
		err = of.unbind(ctx, last)
	}
	return err
}

// deleteExchanges deletes exchanges, and returns the topology that is left. It first declares the queues that are lacking: if one
// is refused, the exchanges would not be declared again either.
func deleteExchanges(ctx context.Context, of side, all []info.Exchange, lacking []queue) (topology, error) {
	if len(lacking) > 0 {
		if err := of.declare(ctx, topology{Queues: lacking}); err != nil {
			return topology{}, err
		}
	}
	for _, x := range all {
		if err := of.deleteExchange(ctx, x.Name); err != nil {
			return topology{}, fmt.Errorf("replace exchange '%s', which has other properties in the other cluster: %w", x.Name, err)
		}
	}
	return of.topology(ctx)
}
