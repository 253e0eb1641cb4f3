package membership

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/link"
	"warren/metadata/raftstore"
)

// absentTimeout is how long AbsentPeers waits for an answer.
const absentTimeout = 2 * time.Second

// StartedEmpty says whether the node was started with a list of peers and without the data of a cluster.
func (m *Members) StartedEmpty() bool { return m.beganEmpty }

// AbsentPeers returns the configured peers that have yet to be started before this empty node can form a cluster with them. It returns none
// if anything else is in the way, such as a different cookie, or if there is a sign that a cluster exists.
func (m *Members) AbsentPeers(ctx context.Context) (absent []string) {
	if !m.beganEmpty || m.metadata.JoinStatus().JoinState != raftstore.Empty || len(m.currentCallers()) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, absentTimeout)
	defer cancel()
	answers := make([]raftstore.JoinStatus, len(m.cfg.Peers))
	errs := make([]error, len(m.cfg.Peers))
	var asking sync.WaitGroup
	for i, p := range m.cfg.Peers {
		if p.Node != m.cfg.Self {
			asking.Go(func() { answers[i], errs[i] = QueryJoinState(ctx, m.cfg.Links, p.Address, m.cfg.Self) })
		}
	}
	asking.Wait()
	for i, p := range m.cfg.Peers {
		switch {
		case p.Node == m.cfg.Self:
		case link.IsHandshakeMismatch(errs[i]):
			return nil
		case errs[i] != nil:
			absent = append(absent, p.Node)
		case answers[i].JoinState != raftstore.Empty:
			return nil
		}
	}
	return absent
}
