package broker

import (
	"warren/dataplane/broker/queues/messageadmin"
	"warren/dataplane/broker/queues/queuehost"
)

// newTriage returns the service with which operators search, move and delete single messages.
func newTriage(n *Node) *messageadmin.Service {
	removed := newShelves(n)
	removed.Register(n.links.HandleCall)
	return messageadmin.New(messageadmin.Config{
		Self: n.cfg.Node, Log: n.log, View: n.meta.View, Masters: queuehost.Remote{Caller: n.links}, Clock: n,
		Alarm:          func() string { return n.Alarms.All().Reason() },
		Quota:          func(vhost string) string { return n.Quotas.Blocked()[vhost] },
		MaxMessageSize: n.cfg.MaxMessageSize, Shelves: removed,
		Present: func() (messageadmin.Incarnation, bool) {
			inc := n.current.Load()
			if inc == nil || inc.ctx.Err() != nil {
				return messageadmin.Incarnation{}, false
			}
			return messageadmin.Incarnation{Context: inc.ctx, Go: inc.tasks.Go, Proxies: inc.proxies, MayPublish: inc.sessions.MayPublish}, true
		},
	})
}
