// Package analysis predicts what a restore would do to a cluster: which policies of the backup endanger messages that are
// there, and which queues restored messages can reach (backup.md, Restore). It runs on a node, on a copy of the metadata,
// and changes nothing.
//
// [Cluster.Analyse] answers the tool's request. A policyTrial compares the metadata before and after the restore; a harm is a way in which
// a new policy could cost messages, and such a policy is held back. routes follows dead letter exchanges, bindings and shovels from an
// origin, which is a restored queue or an object that publishes by itself. A queue whose master does not answer is assumed to have
// messages.
package analysis

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// Cluster is what an analysis needs beside the metadata.
type Cluster struct {
	Quotas  state.Quotas
	Options check.Options
	// Figures asks the masters of the queues for their figures, and calls row for each queue. If a master does not answer, the figures are
	// not Known.
	Figures func(ctx context.Context, queues []*state.Queue, row func(*state.Queue, info.Figures) error) (bool, error)
	// Effects is harm.Effects with the figures of the masters.
	Effects func(ctx context.Context, before, after *state.State) []info.Effect
}

// stateAfter returns the metadata as they are once the commands of a restore are executed.
func stateAfter(ctx context.Context, before *state.State, r check.Result) (*state.State, error) {
	all, err := state.NewImport(r.Commands)
	if err != nil {
		return nil, err
	}
	return state.Try(before, ctx.Err, all)
}

// Analyse checks a request to define objects. It returns the answer, and the commands that create the objects which the cluster accepts.
func (c Cluster) Analyse(
	ctx context.Context, now *state.Image, d admin.BackupDefinitions,
) (out admin.BackupDefineResult, _ []state.Command, _ error) {
	objects, err := catalog.Unpack(d.Packed)
	var origins []catalog.Object
	if err == nil && d.Origins != nil {
		origins, err = catalog.Unpack(d.Origins)
	}
	if err != nil {
		return out, nil, admin.Errorf(admin.CodeBadRequest, "%v", err)
	}
	// Objects that somebody has set to another value since the restore was planned are left out, and reported in Kept.
	if !d.DryRun {
		if objects, out.Kept, err = catalog.StillAbsent(objects, now.State(), d.MapNodes, d.OverDefaults); err != nil {
			return out, nil, err
		}
	}
	r, err := c.checkRestore(ctx, objects, now)
	// The request may ask three further questions, which need the metadata as they will be after the restore. Survey asks which queues will
	// have a limit or pass messages on. Senders asks which queues the messages of these restored queues can reach. Origins is answered by
	// reached.
	var after *state.State
	if err == nil && (d.Survey || len(d.Senders)+len(origins) > 0) {
		after, err = stateAfter(ctx, now.State(), r)
	}
	if err != nil {
		return out, nil, err
	}
	if d.Survey {
		queues := slices.DeleteFunc(slices.Clone(after.Queues()), func(q *state.Queue) bool {
			return len(d.VHosts) > 0 && !slices.Contains(d.VHosts, q.Vhost) || d.Queue != "" && q.Name != d.Queue
		})
		check.NoteShortQueues(&r, queues)
		out.Limited, out.Moving = limitedQueues(queues), movingQueues(queues)
	}
	if len(d.Senders) > 0 {
		out.Targets = newRoutes(after).targets(d.Senders)
		out.Disks = disksOf(after, d.Senders, d.Sizes)
	}
	if len(origins) > 0 {
		out.Reached, err = c.reached(ctx, origins, now.State(), after)
	}
	out.Report, out.Refused = r.Report, r.Refused
	return out, r.Commands, err
}
