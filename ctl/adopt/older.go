package adopt

import (
	"fmt"
	"slices"

	"warren/metadata/parameter"
	"warren/metadata/state"
)

// currentMover fails if a node of an earlier release does the work for a virtual host. Its account lacks what clients
// hold, what the destination has lost, and what has reached a stream since.
func (s *Service) currentMover(vhost string) (err error) {
	s.View(func(st *state.State) {
		p := st.Adoption(vhost)
		if p == nil || p.Runner.Node == s.Self {
			return
		}
		if n, ok := st.Node(p.Runner.Node); ok && !slices.Contains(n.Versions.Features, state.FeatureRelease3) {
			err = fmt.Errorf("node %s moves its messages, and runs an earlier release, which cannot count all of "+
				"them: upgrade that node first", n.Name)
		}
	})
	return err
}

// upToDate reports whether every node knows the fields of the record that earlier releases drop.
func (s *Service) upToDate() bool { return s.enabled(state.FeatureBridges) }

func (s *Service) enabled(flag string) (is bool) {
	s.View(func(st *state.State) { is = st.FeatureEnabled(flag) })
	return is
}

// report is Ledger.report, once all nodes keep it in the record. Until then it is only in the worker's memory.
func (j *job) report(r record) (_ parameter.MoveReport, differs bool) {
	if !j.enabled(state.FeatureRelease4) {
		return r.Report, false
	}
	return j.ledger.report(r.Report)
}
