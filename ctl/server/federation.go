package server

import (
	"context"
	"fmt"
	"hash/crc32"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/federation"
	"warren/metadata/state"
)

// federationLinks lists the federation links that run on this node.
func (a bridgeAdmin) federationLinks() (out []info.FederationLink) {
	jobs := a.n.Jobs()
	if jobs == nil {
		return nil
	}
	for _, s := range jobs.Statuses(federation.QueueLink, federation.ExchangeLink) {
		if l, ok := s.Details.(federation.Link); ok {
			out = append(out, a.describeLink(s, l))
		}
	}
	return out
}

// linksWithChannels is federationLinks with the local channel on which each link publishes.
func (a bridgeAdmin) linksWithChannels(context.Context, admin.None) ([]info.FederationLink, error) {
	links, server := a.federationLinks(), a.n.Clients.Server()
	if len(links) == 0 || server == nil {
		return links, nil
	}
	channels := server.SystemChannels()
	for i, l := range links {
		for _, ch := range channels[[2]string{l.VHost, l.ConnectionName}] { // a link may have a second channel for declarations
			if links[i].Channel == nil || ch.Confirm || ch.MessageStats.Count(info.Published) > 0 {
				links[i].Channel = &ch
			}
		}
	}
	return links, nil
}

// describeLink describes a federation link from its definition and the status of the job that runs it.
func (a bridgeAdmin) describeLink(s bridge.Status, l federation.Link) info.FederationLink {
	out := info.FederationLink{
		Node: a.cfg.Node, Type: string(l.Kind), VHost: l.VHost, Upstream: l.Upstream.Name, ID: linkID(s.Key), Status: s.State, Error: s.Reason,
		URI: s.From, Timestamp: rabbitTime(a.n.RealTime(s.Changed)), Messages: s.Moved, ConnectionName: l.ConnectionName(),
	}
	if out.URI == "" {
		out.URI = l.Upstream.URIs[0].Redacted()
	}
	if s.Reason != "" {
		out.Status = "error"
	}
	if l.Kind == state.KindExchange {
		out.Exchange, out.UpstreamExchange = l.Name, l.Source()
	} else {
		out.Queue, out.UpstreamQueue, out.ConsumerTag = l.Name, l.Source(), l.Upstream.ConsumerTag
	}
	return out
}

// linkID returns a short identifier of a federation link, which is the same on whichever node the link runs.
func linkID(k bridge.Key) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Appendf(nil, "%s\x00%s\x00%s", k.Kind, k.VHost, k.Name)))
}

func (a bridgeAdmin) restartLink(_ context.Context, l admin.ObjectName) error {
	if jobs := a.n.Jobs(); jobs != nil {
		for _, s := range jobs.Statuses(federation.QueueLink, federation.ExchangeLink) {
			if linkID(s.Key) != l.Name {
				continue
			}
			if link, ok := s.Details.(federation.Link); ok && link.Record.Held {
				return heldRefusal(link.Record)
			}
			if jobs.Restart(s.Key) {
				return nil
			}
		}
	}
	return admin.Errorf(admin.CodeNotFound, "federation link %s", l.Name)
}
