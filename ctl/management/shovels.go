package management

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// listOnAllNodes lists the shovels or federation links of the whole cluster. The request ask gets those that a running node reports. The
// request defined gets those that the metadata expect on each node. If a node does not answer, its expected items are listed in an unknown
// state, so that they do not seem to have been deleted, unless another node has reported them. identify returns an item's node and its
// unique key.
func listOnAllNodes[T any](r *request, ask, defined admin.List[admin.None, T], identify func(T) (string, [2]string)) (all []T, err error) {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	answers := askRunning(r.Context(), r.api, cluster.Nodes, func(ctx context.Context, n admin.Node) ([]T, error) {
		return ask.All(ctx, n, admin.None{})
	})
	for _, n := range cluster.Nodes {
		all = append(all, answers[n.Name]...)
	}
	listed := map[[2]string]bool{}
	for _, one := range all {
		_, name := identify(one)
		listed[name] = true
	}
	expected, err := defined.All(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	for _, one := range expected {
		node, name := identify(one)
		if _, answered := answers[node]; !answered && !listed[name] {
			all = append(all, one)
		}
	}
	return all, nil
}

// shovels returns the shovels that the user may see. Static shovels belong to no virtual host, and only administrators see them.
func (r *request) shovels() ([]info.Shovel, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	all, err := listOnAllNodes(r, admin.ShovelsOfNode, admin.DefinedShovels, func(s info.Shovel) (string, [2]string) {
		return s.Node, [2]string{s.VHost, s.Name}
	})
	vhost, one := r.path["vhost"]
	return slices.DeleteFunc(all, func(s info.Shovel) bool {
		static := s.VHost == ""
		return one && s.VHost != vhost || !r.canSeeVHost(s.VHost) && !(static && has(r.user.Tags, administrator))
	}), err
}

func (r *request) listShovels() (any, error) {
	all, err := r.shovels()
	return list[info.Shovel]{all: all}, err
}

func (r *request) getShovel() (any, error) {
	all, err := r.shovels()
	all = slices.DeleteFunc(all, func(s info.Shovel) bool { return s.Name != r.path["name"] })
	if err == nil && len(all) == 0 {
		err = notFound()
	}
	return list[info.Shovel]{all: all}, err
}

func (r *request) shovelNamed() admin.ParameterName {
	return admin.ParameterName{VHost: r.path["vhost"], Component: "shovel", Name: r.path["name"]}
}

func (r *request) deleteShovel() (any, error) {
	return done, admin.ClearParameter.Do(r.Context(), r.node(), r.shovelNamed())
}

func (r *request) restartShovel() (any, error) {
	return done, admin.RestartJob.Do(r.Context(), r.node(), r.shovelNamed())
}

// links returns the federation links that the user may see.
func (r *request) links() ([]info.FederationLink, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	all, err := listOnAllNodes(r, admin.LinksOfNode, admin.DefinedLinks, func(l info.FederationLink) (string, [2]string) {
		return l.Node, [2]string{l.VHost, l.ID}
	})
	vhost, one := r.path["vhost"]
	return slices.DeleteFunc(all, func(l info.FederationLink) bool { return one && l.VHost != vhost || !r.canSeeVHost(l.VHost) }), err
}

func (r *request) listLinks() (any, error) {
	all, err := r.links()
	out := make([]federationLink, len(all))
	for i, l := range all {
		out[i].FederationLink = l
		if l.Channel != nil && has(r.user.Tags, monitoring) { // the channel is not the user's own
			out[i].LocalConnection, out[i].LocalChannel = l.Channel.Connection.PID.String(), new(describeChannel(*l.Channel))
		}
	}
	return list[federationLink]{all: out}, err
}

// federationLink is a federation link with its local channel, from which monitoring agents read the link's statistics.
type federationLink struct {
	info.FederationLink
	LocalConnection string   `json:"local_connection,omitempty"`
	LocalChannel    *channel `json:"local_channel,omitempty"`
}

func (r *request) listAdoptions() (any, error) {
	all, err := admin.ListAdoptions.All(r.Context(), r.node(), admin.AdoptionQuery{Census: true})
	return list[info.Adoption]{all: all}, err
}

func (r *request) listLinksDown() (any, error) {
	all, err := r.links()
	return list[info.FederationLink]{all: slices.DeleteFunc(all, func(l info.FederationLink) bool { return l.Status == "running" })}, err
}

// restartLink finds the link by its id alone: it may have left the node that the path names.
func (r *request) restartLink() (any, error) {
	all, err := r.links()
	if err != nil {
		return nil, err
	}
	for _, l := range all {
		if l.ID == r.path["id"] && l.Status != admin.StateUnknown {
			return done, admin.RestartLink.Do(r.Context(), r.api.peer(l.Node), admin.ObjectName{Name: l.ID})
		}
	}
	return nil, notFound()
}

// refusedVHosts returns the virtual hosts that are being adopted from RabbitMQ and whose clients this node refuses, because it cannot reach
// that old cluster.
func (r *request) refusedVHosts() (all []string) {
	seen, _ := admin.ListLocalAdoptions.All(r.Context(), r.node(), admin.None{}) // other requests report a node that cannot answer
	for _, a := range seen {
		if a.Refusing {
			all = append(all, a.Adoption.VHost)
		}
	}
	return all
}
