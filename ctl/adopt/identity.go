package adopt

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
)

// probePatience is how long a new exchange may take to be listed by every node of its cluster.
const probePatience = 3 * time.Second

// oneCluster makes sure that all addresses which answer lead to the same cluster. The HTTP API says what there is to
// move, so that of another cluster would make a move seem complete. Names prove nothing, since an import copies them.
func (o old) oneCluster(ctx context.Context) error {
	probes := map[string]string{} // the URIs, by the exchange that was declared through each
	var failure error
	for _, uri := range o.record.URIs {
		one := o
		one.record.URIs, one.last = []string{uri}, new(answered)
		conn, err := one.dial(ctx)
		if err != nil {
			failure = err
			continue
		}
		defer conn.Close()
		name, remove, err := declareProbe(conn)
		if err != nil {
			return fmt.Errorf("declare an exchange at %s, to recognise its cluster: %w", parameter.Redact(uri), err)
		}
		defer remove()
		probes[name] = uri
	}
	if len(probes) == 0 {
		return failure
	}
	var g errgroup.Group
	silent := make([]error, len(o.record.Management))
	for i, address := range o.record.Management {
		g.Go(func() error {
			var unseen []string
			if unseen, silent[i] = o.unseenAt(ctx, address, probes); len(unseen) == 0 {
				return nil
			}
			return fmt.Errorf("the HTTP API at %s belongs to another cluster than %s, perhaps to Warren itself. "+
				"Give warren adopt start the nodes of one cluster, and their HTTP API with --management",
				parameter.Redact(address), parameter.Redact(probes[unseen[0]]))
		})
	}
	if err := g.Wait(); err != nil || slices.Contains(silent, nil) {
		return err
	}
	return silent[0]
}

// declareProbe declares an exchange that no other cluster has, and that no move takes along.
func declareProbe(conn *bridge.Connection) (name string, remove func(), err error) {
	name = inletPrefix + "probe." + rand.Text()
	err = conn.Do(func(ch *amqp.OutboundChannel) error {
		return ch.ExchangeDeclare(amqp.ExchangeDeclare{Name: name, Type: "fanout", Internal: true})
	})
	return name, func() {
		// If this fails, an exchange without bindings stays until the old cluster restarts.
		_ = conn.Do(func(ch *amqp.OutboundChannel) error { return ch.ExchangeDelete(amqp.ExchangeDelete{Name: name}) })
	}, err
}

// unseenAt returns the probes that one address of the HTTP API does not list.
func (o old) unseenAt(ctx context.Context, address string, probes map[string]string) ([]string, error) {
	o.record.Management, o.last = []string{address}, new(answered)
	for end := time.Now().Add(probePatience); ; {
		var all []struct{ Name string }
		if err := o.get(ctx, "exchanges/"+url.PathEscape(o.vhost)+"?disable_stats=true&columns=name", &all); err != nil {
			return nil, err
		}
		unseen := maps.Clone(probes)
		for _, x := range all {
			delete(unseen, x.Name)
		}
		if len(unseen) == 0 || time.Now().After(end) || !pause(ctx, glance) {
			return slices.Sorted(maps.Keys(unseen)), nil
		}
	}
}
