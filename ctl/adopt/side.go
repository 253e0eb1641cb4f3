package adopt

import (
	"context"
	"fmt"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
)

// side is a virtual host in one of the two clusters of an adoption: here (Warren) or old (RabbitMQ).
type side interface {
	dial(ctx context.Context) (*bridge.Connection, error)
	// in returns another virtual host of the same cluster.
	in(vhost string) side
	// outboundDialer returns a dialer for connections to other brokers.
	outboundDialer() bridge.Dialer
	// queues lists all queues; with figures, which takes longer, also their sizes.
	queues(ctx context.Context, figures bool) ([]queue, error)
	// topology returns the exchanges, queues and bindings that move.
	topology(ctx context.Context) (topology, error)
	clients(ctx context.Context) ([]client, error)
	// consumers lists the consumers. known is false if the old cluster's statistics are switched off.
	consumers(ctx context.Context) (all []consumer, known bool, err error)
	// links lists the shovels and federation upstreams.
	links(ctx context.Context) ([]link, error)
	// delays counts the messages that wait in RabbitMQ's delayed-message exchanges. Warren's side returns nothing.
	delays(ctx context.Context) (delays, error)
	policies(ctx context.Context) (policies, error)
	// exchangeTypes returns the types that can be declared, or nil if only an import can find that out.
	exchangeTypes(ctx context.Context) ([]string, error)
	// unsupportedObjects returns the exchanges and queues of t that this side would refuse. Their absence here does not mean that they were
	// deleted.
	unsupportedObjects(ctx context.Context, t topology) (map[object]bool, error)
	declare(ctx context.Context, t topology) error
	unbind(ctx context.Context, all []binding) error
	deleteExchange(ctx context.Context, name string) error
}

// mostNamed is how many clients or queues a report names.
const mostNamed = 10

// listNames joins names for a message, and only counts those beyond mostNamed.
func listNames(all []string) string {
	if len(all) > mostNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:mostNamed], ", "), len(all)-mostNamed)
	}
	return strings.Join(all, ", ")
}

// snapshot is a side's queues and clients at one moment, with their totals.
type snapshot struct {
	info.VHostCounts
	queues  []queue
	clients []client
}

const uncountedQueues = "the figures leave out these queues, which are down or did not answer"

func (s snapshot) uncounted() []string {
	return names(s.queues, func(q queue) bool { return q.uncounted })
}

// takeSnapshot lists and counts a side's queues and clients. The connections of movers, and of the old cluster's own shovels and federation
// links, do not count as clients.
func takeSnapshot(ctx context.Context, of side) (s snapshot, err error) {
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
		case door.ViaMover, viaLink:
		case "": // an application that connects directly
			s.Clients++
			if s.Clients <= mostNamed {
				s.Named = append(s.Named, fmt.Sprintf("%s (%s)", c.User, c.Name))
				s.Labels = append(s.Labels, fmt.Sprintf("%s (%s)", c.User, c.label()))
			}
		default: // a client that Warren passes through to the old cluster
			s.Passed++
		}
	}
	return s, nil
}
