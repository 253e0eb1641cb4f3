package adopt

import (
	"context"
	"fmt"
	"strings"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/info"
)

// side is a virtual host in one of the two clusters.
type side interface {
	dial(ctx context.Context) (*bridge.Connection, error)
	// queues lists all queues; with figures, which takes longer, also their sizes.
	queues(ctx context.Context, figures bool) ([]queue, error)
	// topology is the part that moves.
	topology(ctx context.Context) (topology, error)
	clients(ctx context.Context) ([]client, error)
	declare(ctx context.Context, t topology) error
	unbind(ctx context.Context, all []binding) error
}

// client is a connection as the HTTP API lists it.
type client struct {
	Name       string         `json:"name"`
	User       string         `json:"user"`
	Mechanism  string         `json:"auth_mechanism"`
	Properties info.Arguments `json:"client_properties"`
}

func (c client) via() string {
	for _, p := range c.Properties {
		if p.Name == amqp.ViaProperty {
			return p.Value.Text
		}
	}
	return ""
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
		switch c.via() {
		case amqp.ViaMover:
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

// align has the other side route as the home does, and returns the queues that move. It deletes bindings only.
func align(ctx context.Context, home, other side) ([]string, error) {
	want, err := home.topology(ctx)
	if err != nil {
		return nil, err
	}
	have, err := other.topology(ctx)
	if stale := have.stale(want); err == nil && len(stale) > 0 {
		if err = other.unbind(ctx, stale); err == nil {
			have, err = other.topology(ctx) // an auto-delete exchange goes with its last binding
		}
	}
	if lacking := want.without(have); err == nil && len(lacking.objects()) > 0 {
		err = other.declare(ctx, lacking)
	}
	return names(want.Queues, queue.moves), err
}
