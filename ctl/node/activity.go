package node

import (
	"cmp"
	"context"

	"warren/ctl/admin"
	"warren/metadata/state"
)

func (a *adapter) activity(context.Context, admin.None) (admin.NodeActivity, error) {
	out := admin.NodeActivity{Churn: a.n.Traffic.Messages(a.n.Traffic.Node), Traffic: a.n.Traffic.Sums(), Sizes: a.n.Traffic.Sizes()}
	out.Deaths, out.Protocols = a.n.Traffic.Deaths.All(), a.n.Traffic.Protocols()
	out.QueueTypes, out.Streams = a.n.Traffic.QueueTypes(), a.n.Traffic.Streams.All()
	out.ConfiguredNodes = len(a.cfg.Config.Peers)
	if a.web != nil {
		for c, n := range a.web.tally.Read() {
			out.Events = append(out.Events, admin.EventCount{Counter: c, Count: n})
		}
		out.LastLoss = a.web.past.Events.LastLoss(a.cfg.Node) / 1000
	}
	a.n.View(func(s *state.State) {
		out.ClusterID, out.ClusterName, out.LastBackup = s.ClusterID(), s.ClusterName(), lastBackup(s)
		for _, q := range s.Queues() {
			if q.Master == a.cfg.Node {
				out.Masters++
			}
		}
	})
	out.ClusterID = cmp.Or(out.ClusterID, a.n.ClusterOfData()) // alerts find a node without a majority by it
	return out, nil
}
