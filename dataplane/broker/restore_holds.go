package broker

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/federation"
	"warren/dataplane/broker/shovel"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// holdForRestores keeps the shovels and links still that an unfinished restore holds, whoever has defined them.
func holdForRestores(s *state.State, jobs []bridge.Job) {
	for _, g := range s.Globals() {
		r, ok := parameter.ParseRestore(g.Name, g.Value)
		if !ok {
			continue
		}
		for i, j := range jobs {
			if restoreHolds(r, j) {
				jobs[i].Held = fmt.Sprintf("it waits until the restore of backup %q is finished", r.Backup)
			}
		}
	}
}

// restoreHolds takes any address for one of this cluster: to wait in error costs only time.
func restoreHolds(r parameter.Restore, j bridge.Job) bool {
	switch about := j.About.(type) {
	case shovel.Definition:
		reads := func(queue string) bool {
			if name := about.Source.Queue; name != nil {
				return queue == *name
			}
			return strings.HasPrefix(queue, state.ShovelBuffer+j.Key.Name+" -> ")
		}
		return r.HoldsMover(j.Key.VHost, parameter.ComponentShovel, j.Key.Name) ||
			slices.ContainsFunc(about.Source.URIs, func(u parameter.URI) bool {
				return r.HoldsQueue(u.VHostOr(j.Key.VHost, "/"), reads)
			})
	case federation.Link:
		reads := func(queue string) bool {
			if about.Kind == state.KindQueue {
				return queue == about.Source()
			}
			return strings.HasPrefix(queue, state.FederationBuffer+about.Source()+" -> ")
		}
		return r.HoldsMover(about.VHost, parameter.ComponentUpstream, about.Upstream.Name) ||
			slices.ContainsFunc(about.Upstream.URIs, func(u parameter.URI) bool {
				return r.HoldsQueue(u.VHostOr(about.VHost, about.VHost), reads)
			})
	}
	return false
}
