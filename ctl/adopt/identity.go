package adopt

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
)

// This file checks that all addresses of an adoption lead to the same old cluster, the RabbitMQ from which Warren adopts a virtual host.
// A rabbitSide reaches that cluster by AMQP (record.URIs) and by its HTTP API (record.Management). A probe is an exchange with a random
// name that is declared by AMQP, and that the HTTP API of the same cluster must then list.

// probeWait is how long a new exchange may take to be listed by every node of its cluster.
const probeWait = 3 * time.Second

// errOtherCluster reports an address that leads to a different cluster. A node that restarts with an empty disk forms a new cluster at the old
// address. It would report that nothing is left to move, and that all users were deleted.

var errOtherCluster = errors.New("belongs to another cluster than the one that is being adopted")

// ofAnotherCluster reports whether the record was made for another old cluster than the given adoption.
func (r record) ofAnotherCluster(than parameter.Adoption) bool {
	return r.Cluster != "" && r.Cluster != than.Cluster
}

// id is the cluster's internal_cluster_id; "" if it has none.
func (o rabbitSide) id(ctx context.Context) (string, error) {
	var all []struct {
		Name  string
		Value any
	}
	err := o.request(ctx, http.MethodGet, "global-parameters", nil, &all)
	for _, p := range all {
		if p.Name == "internal_cluster_id" {
			return fmt.Sprint(p.Value), err
		}
	}
	return "", err
}

// checkID fails if the HTTP API reports a different cluster ID than the adoption's record has. It is meant for a single address.
func (o rabbitSide) checkID(ctx context.Context) error {
	if o.record.Cluster == "" {
		return nil
	}
	id, err := o.id(ctx)
	if err == nil && id != o.record.Cluster {
		return fmt.Errorf("the HTTP API at %s %w, as after the loss of a disk. Stop that node or let it join again, "+
			"or give warren adopt start the right nodes", parameter.Redact(o.record.Management[0]), errOtherCluster)
	}
	return err
}

// checkSameCluster makes sure that a connection leads to the cluster that the HTTP API describes. With several addresses it
// declares a probe, an exchange with a random name, which each address that answers must list.
func (o rabbitSide) checkSameCluster(ctx context.Context, conn *bridge.Connection) error {
	if len(o.record.URIs) == 1 && len(o.record.Management) == 1 {
		return o.checkID(ctx)
	}
	name, remove, err := declareProbe(conn)
	if amqpclient.HasReplyCode(err, door.AccessRefused) {
		return nil // a user who may not declare exchanges cannot begin a move either
	}
	if err != nil {
		return fmt.Errorf("declare an exchange at %s, to recognise its cluster: %w", conn.URI.Redacted(), err)
	}
	defer remove()
	return o.checkProbesListed(ctx, map[string]string{name: conn.URI.Redacted()})
}

// checkSingleCluster checks that all reachable addresses lead to the same cluster. The HTTP API lists what has to move, so the API of another
// cluster would make a move seem complete. Equal names of queues prove nothing, since an import copies them.
func (o rabbitSide) checkSingleCluster(ctx context.Context) error {
	probes := map[string]string{} // the URIs, by the exchange that was declared through each
	var failure error
	for _, uri := range o.record.URIs {
		one := o
		one.record.URIs, one.last = []string{uri}, new(lastWorking)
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
	return o.checkProbesListed(ctx, probes)
}

// checkProbesListed fails if an address of the HTTP API does not list every probe, or if no address answers. Once one address has listed them all,
// the others get only probeWait to answer.
func (o rabbitSide) checkProbesListed(ctx context.Context, probes map[string]string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(2*requestTimeout, cancel)
	defer timeout.Stop()
	var g errgroup.Group
	silent := make([]error, len(o.record.Management)) // why each address gave no answer; nil if it answered
	for i, address := range o.record.Management {
		g.Go(func() error {
			var unseen []string
			unseen, silent[i] = o.at(address).unseen(ctx, probes)
			switch {
			case errors.Is(silent[i], errOtherCluster):
				return silent[i]
			case len(unseen) == 0:
				if silent[i] == nil {
					timeout.Reset(probeWait)
				}
				return nil
			}
			return fmt.Errorf("the HTTP API at %s belongs to another cluster than %s, perhaps to Warren itself, or to a part that is cut off. "+
				"Give warren adopt start the nodes of one cluster, and their HTTP API with --management",
				parameter.Redact(address), parameter.Redact(probes[unseen[0]]))
		})
	}
	if err := g.Wait(); err != nil || slices.Contains(silent, nil) {
		return err
	}
	return silent[0]
}

// declareProbe declares a probe: an exchange with a random name, which no other cluster has and no move copies.
func declareProbe(conn *bridge.Connection) (name string, remove func(), err error) {
	name = inletPrefix + "probe." + rand.Text() // the prefix of the adoption's own exchanges
	err = conn.Do(func(ch *amqpclient.Channel) error {
		return ch.ExchangeDeclare(door.ExchangeDeclare{Name: name, Type: "fanout", Internal: true})
	})
	return name, func() {
		// If this fails, an exchange without bindings stays until the old cluster restarts.
		_ = conn.Do(func(ch *amqpclient.Channel) error { return ch.ExchangeDelete(door.ExchangeDelete{Name: name}) })
	}, err
}

// unseen returns the probes that the HTTP API did not list in its last answer.
func (o rabbitSide) unseen(ctx context.Context, probes map[string]string) (names []string, _ error) {
	for end := time.Now().Add(probeWait); ; {
		var all []struct{ Name string }
		if err := o.get(ctx, "exchanges/"+url.PathEscape(o.vhost)+"?disable_stats=true&columns=name", &all); err != nil {
			return names, err
		}
		left := maps.Clone(probes)
		for _, x := range all {
			delete(left, x.Name)
		}
		names = slices.Sorted(maps.Keys(left))
		if len(names) == 0 || time.Now().After(end) ||
			!retry.Sleep(ctx, pollInterval) {
			return names, nil
		}
	}
}
