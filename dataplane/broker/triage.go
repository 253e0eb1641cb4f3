package broker

import (
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/triage"
)

func newTriage(n *Node) *triage.Service {
	return triage.New(triage.Config{
		Self: n.cfg.Node, Log: n.log, View: n.meta.View, Masters: queuehost.Remote{Caller: n.links}, Clock: n,
		Alarm:          func() string { return n.Alarms.All().Reason() },
		Quota:          func(vhost string) string { return n.Quotas.Blocked()[vhost] },
		MaxMessageSize: n.cfg.MaxMessageSize,
		Present: func() (triage.Incarnation, bool) {
			inc := n.current.Load()
			if inc == nil || inc.ctx.Err() != nil {
				return triage.Incarnation{}, false
			}
			return triage.Incarnation{Context: inc.ctx, Go: inc.tasks.Go, Proxies: inc.proxies, MayPublish: inc.sessions.MayPublish}, true
		},
	})
}
