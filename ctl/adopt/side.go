package adopt

import (
	"context"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/exchange"
	"warren/dataplane/info"
)

// side is a virtual host in one of the two clusters.
type side interface {
	dial(ctx context.Context) (*bridge.Connection, error)
	// in is another virtual host of the same cluster.
	in(vhost string) side
	// outward reaches other brokers.
	outward() bridge.Dialer
	// queues lists all queues; with figures, which takes longer, also their sizes.
	queues(ctx context.Context, figures bool) ([]queue, error)
	// topology is the part that moves.
	topology(ctx context.Context) (topology, error)
	clients(ctx context.Context) ([]client, error)
	consumers(ctx context.Context) (all []consumer, known bool, err error)
	links(ctx context.Context) ([]link, error)
	delays(ctx context.Context) (delays, error)
	policies(ctx context.Context) (policies, error)
	// exchangeTypes are those that can be declared; nil if the import is left to decide.
	exchangeTypes(ctx context.Context) ([]string, error)
	declare(ctx context.Context, t topology) error
	unbind(ctx context.Context, all []binding) error
	deleteExchange(ctx context.Context, name string) error
}

// mostNamed is how many clients or queues a report names.
const mostNamed = 10

func some(all []string) string {
	if len(all) > mostNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:mostNamed], ", "), len(all)-mostNamed)
	}
	return strings.Join(all, ", ")
}

// stock is what a side has at one moment.
type stock struct {
	info.Census
	queues  []queue
	clients []client
}

func takeStock(ctx context.Context, of side) (s stock, err error) {
	if s.queues, err = of.queues(ctx, true); err != nil {
		return s, err
	}
	if s.clients, err = of.clients(ctx); err != nil {
		return s, err
	}
	s.Known, s.Queues = true, len(s.queues)
	for _, q := range s.queues {
		s.Messages += q.Messages
		s.Bytes += q.Bytes
	}
	for _, c := range s.clients {
		switch c.via {
		case amqp.ViaMover, viaLink:
		case "":
			if s.Clients++; s.Clients <= mostNamed {
				s.Named = append(s.Named, fmt.Sprintf("%s (%s)", c.User, c.Name))
			}
		default:
			s.Passed++
		}
	}
	return s, nil
}

// align has the other side route as the home does, and returns the part of the home that moves. It deletes no queue.
func align(ctx context.Context, home, other side) (want topology, err error) {
	var have topology
	var types []string
	g, both := errgroup.WithContext(ctx)
	g.Go(func() (err error) { want, err = home.topology(both); return err })
	g.Go(func() (err error) { have, err = other.topology(both); return err })
	g.Go(func() (err error) { types, err = other.exchangeTypes(both); return err })
	if err := g.Wait(); err != nil {
		return want, err
	}
	want = want.within(types)
	want.there = have.Queues
	atHome := want.objects()
	own := have.attachedTo(func(o object) bool { return atHome[o] }, func(o object) bool { return o.kind == kindExchange && !atHome[o] })
	outdated := have.outdated(want)
	// A delayed exchange would take its messages along, and not all of those can be counted, so the operator decides.
	delayed := pick(outdated, func(x info.Exchange) (string, bool) { return x.Name, x.Type == exchange.Delayed })
	if outdated = except(outdated, func(x info.Exchange) bool { return x.Type == exchange.Delayed }); len(outdated) > 0 {
		if have, err = withoutExchanges(ctx, other, outdated, want.without(have).Queues); err != nil {
			return want, err
		}
	}
	want = want.fitting(have)
	if stale := have.stale(want); len(stale) > 0 {
		if err = other.unbind(ctx, stale); err == nil {
			have, err = other.topology(ctx) // an auto-delete exchange goes with its last binding
		}
	}
	if lacking := want.with(own).without(have); err == nil && len(lacking.objects()) > 0 {
		err = other.declare(ctx, lacking)
	}
	if err == nil && len(delayed) > 0 {
		err = fmt.Errorf("these delayed exchanges have other properties in the other cluster; delete them there when none of their messages waits: %s",
			some(delayed))
	}
	return want, err
}

// withoutExchanges deletes exchanges, and returns the topology that is left. It first declares the queues that are lacking: if one
// is refused, the exchanges would not be declared again either.
func withoutExchanges(ctx context.Context, of side, all []info.Exchange, lacking []queue) (topology, error) {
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
