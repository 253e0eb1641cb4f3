package backup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// A restore into another cluster may be a copy for a test, while the original cluster still runs. A restored shovel or federation link whose
// source is another broker would then take the original's messages. So the restore creates it with a hold, which only an operator ends
// (backup.md, Holds).

// planForeignSources decides which of the shovels and upstreams that the restore sets are held, and names all that will be held.
func (s *objectSet) planForeignSources(ctx context.Context) error {
	if s.rehearsal { // a rehearsal creates no shovel
		return nil
	}
	running := s.runningCopies()
	own, err := s.listeners(ctx, slices.Concat(s.late, running))
	if err != nil {
		return err
	}
	competesWithOriginal := func(o catalog.Object) bool {
		return s.out.Backup.Cluster != s.cluster.info.ID && own.readsOtherBroker(o)
	}
	for _, o := range running {
		if competesWithOriginal(o) {
			s.tellOperator("%s was in this cluster before the restore, for instance from load_definitions, so it is not held; if cluster %q "+
				"still runs, both take messages from the same queue at another broker", catalog.Describe(o), s.out.Backup.ClusterName)
		}
	}
	var late []catalog.Object
	for _, o := range s.late {
		held := !s.StartShovels && (competesWithOriginal(o) || catalog.IsHeld(o))
		if held && !s.cluster.info.CanHold {
			s.reportLoss("%s is not restored: it would take messages from another broker, and this cluster cannot hold it without the feature "+
				"flag %s; enable that flag or add --start-shovels, and restore again with --if-not-empty skip", catalog.Describe(o), state.FeatureRelease9)
			continue
		}
		if o, err = catalog.WithHold(o, held); err != nil {
			return err
		}
		late = append(late, o)
	}
	s.late = late
	if s.StartShovels && slices.ContainsFunc(s.late, competesWithOriginal) {
		s.tellOperator("the restored shovels and federation links use the same queues at other brokers as those of cluster "+
			"%q; if that still runs, each cluster gets only a part of the messages", s.out.Backup.ClusterName)
	}
	s.noteHeld()
	return nil
}

// runningCopies returns the objects of the backup that the cluster has already without a hold, unless the operator expects them to run.
func (s *objectSet) runningCopies() []catalog.Object {
	if s.StartShovels || s.isRelated() || s.out.Resumed {
		return nil
	}
	onlyInCluster := catalog.Without(slices.Clone(s.present), s.wanted)
	return slices.DeleteFunc(catalog.Without(slices.Clone(s.present), onlyInCluster), catalog.IsHeld)
}

// noteHeld names the held shovels and upstreams with the command that starts each, also those that an earlier attempt has created.
func (s *objectSet) noteHeld() {
	existing := catalog.Without(slices.Clone(s.present), s.late)
	held := slices.DeleteFunc(slices.Concat(existing, s.late), func(o catalog.Object) bool { return !catalog.IsHeld(o) })
	if len(held) == 0 || s.Queue != "" {
		return
	}
	command := "rabbitmqctl start_held -n " + why.Quote(s.cluster.info.Node)
	for _, o := range held {
		name := why.Quote(o.Name)
		if strings.HasPrefix(o.Name, "-") {
			name = "-- " + name
		}
		s.note("%s is held, because it would take messages from another broker; to start it, run: %s --vhost %s %s",
			catalog.Describe(o), command, why.Quote(o.VHost), name)
	}
	s.note("once the original cluster is gone or stopped, start all that are held with: %s --all", command)
}

// listeners asks the cluster for its listeners, if one of the objects is a shovel or an upstream whose address names a host.
func (s *objectSet) listeners(ctx context.Context, objects []catalog.Object) (own ownListeners, _ error) {
	if !slices.ContainsFunc(objects, own.readsOtherBroker) {
		return own, nil
	}
	err := s.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error {
		status, err := admin.ClusterStatus.Ask(ctx, n, admin.None{})
		own = ownListeners{addresses: s.cluster.info.Addresses, listeners: status.Listeners}
		return err
	})
	if err != nil {
		return own, fmt.Errorf("list the cluster's listeners: %w", err)
	}
	return own, nil
}

// ownListeners are the places at which clients reach the cluster that is restored.
type ownListeners struct {
	addresses map[string]string // the inter-node addresses, by node
	listeners []info.Listener
}

// readsOtherBroker reports whether an object is a shovel or an upstream that may take messages from another broker.
func (own ownListeners) readsOtherBroker(o catalog.Object) bool {
	return slices.ContainsFunc(catalog.SourceURIs(o), own.leadsElsewhere)
}

// leadsElsewhere reports whether an address may have been that of another broker, or may be so now. Only an address without a host, or a
// loopback address with this cluster's port, means the shovel's own cluster wherever the shovel runs. Even the name of one of this cluster's
// hosts does not, because the original may be reading from this cluster.
func (own ownListeners) leadsElsewhere(u parameter.URI) bool {
	if u.IsLocal {
		return false
	}
	if !isLoopback(u.Host) || len(own.addresses) == 0 {
		return true
	}
	for node := range own.addresses { // the shovel can run on any node
		if !own.listensOnLoopback(own.hostOf(node), u.Port) {
			return true
		}
	}
	return false
}

// listensOnLoopback reports whether a node on a host accepts AMQP connections at a port of the loopback interface.
func (own ownListeners) listensOnLoopback(host, port string) bool {
	return slices.ContainsFunc(own.listeners, func(l info.Listener) bool {
		bound, err := netip.ParseAddr(strings.Trim(l.Interface, "[]"))
		accepts := err == nil && (bound.IsUnspecified() || bound.IsLoopback())
		return accepts && strings.HasPrefix(l.Protocol, "amqp") && strconv.Itoa(int(l.Port)) == port && own.hostOf(l.Node) == host
	})
}

func (own ownListeners) hostOf(node string) string {
	host, _, _ := net.SplitHostPort(own.addresses[node]) // an unknown node has no host
	return host
}

func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || (err == nil && address.IsLoopback())
}
