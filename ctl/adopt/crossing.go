package adopt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/parameter"
	"warren/metadata/state"
)

// A link can use another virtual host of its cluster. Such a link must not run in the old cluster while Warren serves that other virtual
// host, because the old cluster lacks the newer bindings, and would confirm and drop the messages.

// otherVHosts returns the virtual hosts of the local cluster that a link uses, except own, in which it is defined.
func (l link) otherVHosts(own string) []string {
	uris, _ := parameter.Addresses(l.Component, string(l.Value)) // an unreadable definition yields no URIs
	return filterMap(uris, func(u parameter.URI) (string, bool) { return u.VHost, u.IsLocal && u.HasVHost && u.VHost != own })
}

// vhostsAwaitedBy names the other virtual hosts that a link uses and that Warren still serves. They have to go back before the
// link does.
func (s *Service) vhostsAwaitedBy(l link, own string) []string {
	return except(l.otherVHosts(own), func(vhost string) bool {
		r, err := s.record(vhost)
		return err != nil || !r.Here
	})
}

// waitingLinks names the links that have not yet moved back to the old cluster with their virtual host, because they use another virtual
// host that Warren still serves.
func (s *Service) waitingLinks(r record) []string {
	if r.Here || !r.Handover { // Here: Warren serves the clients; Handover: links are still to be transferred
		return nil
	}
	return filterMap(s.links(r.vhost), func(l link) (string, bool) { return l.Name, len(s.vhostsAwaitedBy(l, r.vhost)) > 0 })
}

// linksToUnadoptedVHosts names the links that use a virtual host of Warren which is not being adopted, and so cannot go back.
func (s *Service) linksToUnadoptedVHosts(own string) []string {
	stays := func(vhost string) bool {
		_, err := s.record(vhost)
		return errors.Is(err, errNotAdopted) && s.knowsVHost(vhost)
	}
	return filterMap(s.links(own), func(l link) (string, bool) { return l.Name, slices.ContainsFunc(l.otherVHosts(own), stays) })
}

func (s *Service) knowsVHost(name string) (exists bool) {
	s.View(func(st *state.State) { _, exists = st.Vhost(name) })
	return exists
}

// vhostsUsedByLinks names the other virtual hosts that the links of the virtual host own use.
func (s *Service) vhostsUsedByLinks(own string) (all []string) {
	for _, l := range s.links(own) {
		all = append(all, l.otherVHosts(own)...)
	}
	return all
}

// foreignLinks names the links that use this virtual host and are defined in another virtual host of the old cluster, except in those listed in
// moved.
func (o rabbitSide) foreignLinks(ctx context.Context, moved []string) (all []string, _ error) {
	byVHost, err := o.linksByVHost(ctx)
	for vhost, links := range byVHost {
		all = append(all, filterMap(links, func(l link) (string, bool) {
			return fmt.Sprintf("%s of vhost '%s'", l.Name, vhost), slices.Contains(l.otherVHosts(vhost), o.vhost) && !slices.Contains(moved, vhost)
		})...)
	}
	return all, err
}

// linksEndedBySwitch returns the links whose connections to this virtual host end with the switch: its own links, and those of the virtual
// hosts that move first.
func (o rabbitSide) linksEndedBySwitch(ctx context.Context) ([]link, error) {
	byVHost, err := o.linksByVHost(ctx)
	links := byVHost[o.vhost]
	for _, vhost := range o.movedFirst {
		links = append(links, except(byVHost[vhost], func(l link) bool { return !slices.Contains(l.otherVHosts(vhost), o.vhost) })...)
	}
	return links, err
}

// checkForeignLinks refuses to finish an adoption while a link of another virtual host uses the adopted one, and that other virtual host is
// served by the other cluster or is moving. Once the record is deleted, the link would use the abandoned copy of the adopted virtual host.
func (s *Service) checkForeignLinks(r record) error {
	var vhosts []*state.Vhost
	s.View(func(st *state.State) { vhosts = st.Vhosts() })
	apart := filterMap(vhosts, func(v *state.Vhost) (string, bool) {
		other, err := s.record(v.Name)
		bothInWarren := err != nil && r.Here // a virtual host without a record is not being adopted, so Warren serves it
		sameHome := err == nil && other.Here == r.Here && other.Phase == parameter.Settled
		together := bothInWarren || sameHome
		return v.Name, !together && slices.Contains(s.vhostsUsedByLinks(v.Name), r.vhost)
	})
	if len(apart) > 0 {
		return fmt.Errorf("shovels or upstreams of the virtual hosts %s use it from the other cluster: bring both into one cluster, "+
			"or clear those links in Warren", listNames(apart))
	}
	return nil
}

// linksToOldNodes names the links that connect to the old cluster by one of the record's addresses, and so would still connect to it when they
// run in Warren.
func (r record) linksToOldNodes(links []link) []string {
	endpoint := func(u parameter.URI) string {
		if host := strings.ToLower(u.Host); host != "127.0.0.1" && host != "::1" {
			return host + " " + u.Port
		}
		return "localhost " + u.Port
	}
	nodes := filterMap(r.URIs, func(text string) (string, bool) {
		u, err := parameter.ParseURI(text)
		return endpoint(u), err == nil
	})
	return filterMap(links, func(l link) (string, bool) {
		uris, _ := parameter.Addresses(l.Component, string(l.Value)) // an unreadable definition yields no URIs
		return l.Name, slices.ContainsFunc(uris, func(u parameter.URI) bool { return slices.Contains(nodes, endpoint(u)) })
	})
}
