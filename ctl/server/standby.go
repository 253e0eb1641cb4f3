package server

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/metadata/base/bounds"
	"warren/metadata/state"
)

// Limits for standbys. A standby is a copy of the cluster's data at a second site, and its follower process reports to the cluster after
// each round of copying. The nodes keep the latest report in memory, and store it in the metadata every storeStandbyEvery, so that a
// restart forgets no standby.

const (
	maxStandbys       = 16
	storeStandbyEvery = time.Minute
	maxProblemLength  = 1000
)

// standbyAdmin answers the requests of "warren standby".
type standbyAdmin struct{ *adapter }

// handlers returns the requests for copying to a standby, for switching to it, and for its reports. A switch relies on the seal, a mark in
// the metadata that keeps a cluster from admitting clients, so that only one site serves.
func (a standbyAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleRows(admin.BackupCondensed, a.condensed),
		admin.HandleAction(admin.SwapSeal, a.swapSeal),           // sets, changes or removes the seal
		admin.HandleQuery(admin.AwaitSealEnforced, a.sealObeyed), // succeeds once all running nodes have closed their clients
		// sealObeyed asks each running node with HasEnforcedSeal whether that node knows of the seal and has no clients left.
		admin.HandleQuery(admin.AwaitSealEnforcedOnNode, func(context.Context, admin.None) (bool, error) { return a.n.HasEnforcedSeal(), nil }),
		admin.HandleQuery(admin.ReportStandby, a.reportStandby),
		admin.HandleQuery(admin.NotifyStandbyStatus, func(_ context.Context, s admin.Standby) (admin.None, error) {
			a.standbys.remember(s)
			return admin.None{}, nil
		}),
	}
}

// condensed answers a request that a follower repeats in every round, such as the list of queues. r wraps that request: it has the
// request's name and arguments, and the checksums of the previous answer's chunks (groups of rows). admin.AnswerCondensed runs the request
// and condenses the answer, which means that it sends the rows of only those chunks that the follower lacks.
//
// If the answer depends on the metadata alone, condensed first catches up with the leader and passes on the metadata's index, so that a
// follower which has that index already is not sent the answer again.
func (a standbyAdmin) condensed(ctx context.Context, r admin.CondensedRequest, send func(admin.Chunk) error) error {
	var index uint64
	if _, ofMetadata := admin.IsCondensable(r.Request); ofMetadata {
		if err := a.n.CatchUp(ctx); err != nil {
			return admin.Errorf(admin.CodeUnavailable, "%v", err)
		}
		a.n.View(func(s *state.State) { index = s.Index() })
	}
	return admin.AnswerCondensed(ctx, a.self, r, index, send)
}

// standbyReport is a follower's report with the time at which it arrived.
type standbyReport struct {
	admin.Standby
	At time.Time `json:"at"`
}

// storedStandbys returns the reports that the metadata hold, one global parameter for each standby.
func storedStandbys(s *state.State) (all []standbyReport) {
	for _, g := range s.Globals() {
		var r standbyReport
		if strings.HasPrefix(g.Name, admin.StandbyParameters) && json.Unmarshal([]byte(g.Value), &r) == nil {
			r.Parameter = g.Name
			all = append(all, r)
		}
	}
	return all
}

// reportStandby receives a follower's report, stores it if that is due, and passes it on to all running nodes.
func (a standbyAdmin) reportStandby(ctx context.Context, s admin.Standby) (none admin.None, _ error) {
	s.Parameter = fmt.Sprintf("%s%.6x", admin.StandbyParameters, sha256.Sum256([]byte(s.Name))) // names the standby's global parameter
	s.Name, s.Problem = bounds.Clip(s.Name, bounds.Name), bounds.Clip(s.Problem, maxProblemLength)
	if err := a.storeStandby(ctx, s); err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var telling sync.WaitGroup
	for _, node := range a.nodesUp() {
		telling.Go(func() { _, _ = admin.NotifyStandbyStatus.Ask(ctx, node, s) }) // a node that misses the report only shows a higher age
	}
	telling.Wait()
	return none, nil
}

// storeStandby saves a report as a global parameter, unless the stored one is recent and agrees on whether there is a problem.
func (a standbyAdmin) storeStandby(ctx context.Context, s admin.Standby) error {
	var all []standbyReport
	a.n.View(func(s *state.State) { all = storedStandbys(s) })
	others := 0
	for _, r := range all {
		if r.Parameter != s.Parameter {
			others++
		} else if a.n.Now().Sub(r.At).Abs() < storeStandbyEvery && (r.Problem == "") == (s.Problem == "") {
			return nil
		}
	}
	if others >= maxStandbys {
		return admin.Errorf(admin.CodeRefused, "the cluster watches %d standbys already; warren doctor says how to forget one that is gone", others)
	}
	value, err := json.Marshal(standbyReport{s, a.n.Now().UTC()})
	if err != nil {
		return err
	}
	return a.propose(ctx, &state.SetGlobalParameter{Name: s.Parameter, Value: string(value)})
}

// standbyReportCache caches the latest report of each standby that this node has received.
type standbyReportCache struct {
	mu    sync.Mutex
	heard map[string]standbyReport // by Standby.Parameter
}

// remember caches a report. The cache is emptied when it has grown too large, and the next reports fill it again.
func (n *standbyReportCache) remember(s admin.Standby) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.heard == nil || len(n.heard) > 2*maxStandbys {
		n.heard = map[string]standbyReport{}
	}
	n.heard[s.Parameter] = standbyReport{s, time.Now()}
}

// now returns the standbys with their current ages. It returns none for a cluster that its standby has replaced.
func (n *standbyReportCache) now(s *state.State, now time.Time) (all []admin.Standby) {
	if s.Seal().Role == state.SealSuperseded {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range storedStandbys(s) {
		since := now.Sub(r.At).Abs() // the clocks may have been set back
		// The cached report is preferred unless the stored one is newer by a second or more.
		if heard, ok := n.heard[r.Parameter]; ok && time.Since(heard.At) < since+time.Second {
			r, since = heard, time.Since(heard.At)
		}
		r.Age += since // the backup has aged since the report
		all = append(all, r.Standby)
	}
	return all
}
