package backup

import (
	"context"
	"slices"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
)

// RehearseOptions say which backup Rehearse tries, and where.
type RehearseOptions struct {
	// Start is called with the backup that was chosen. It starts a new cluster that nobody else uses, and returns the function that dials
	// it.
	Start func(context.Context, *archive.Backup) (Dial, error)
	ID    string // empty: the newest
	Meter
	// Warn, if not nil, is told of the queues whose rules can drop what is passed on to them, before a message moves.
	Warn func(text string)
}

// Rehearse restores a backup into an empty cluster, and compares that with the manifest. Shovels and federation
// upstreams are checked, and not created. Whatever does not come back is among the result's Losses or Failures.
func Rehearse(ctx context.Context, dir *archive.Dir, o RehearseOptions) (*RestoreResult, error) {
	options := RestoreOptions{Selection: Selection{ID: o.ID}, Meter: o.Meter, Sealed: dir.IsStandby()}
	r := newRestoreJob(&attempt{RestoreOptions: options, dir: dir, rehearsal: true})
	r.targets.warnOfTarget = o.Warn
	sh, err := r.findCandidates(dir)
	if err != nil {
		return nil, err
	}
	if r.Dial, err = o.Start(ctx, sh.newest[0]); err != nil {
		return nil, err
	}
	return r.planAndExecute(ctx, sh)
}

// compare reads the definitions back from the cluster of a rehearsal, and adds those that are missing or differ to the
// Losses.
func (s *objectSet) compare(ctx context.Context) error {
	present, err := presentObjects(ctx, s.cluster, s.out.Backup)
	if err != nil {
		return err
	}
	// Shovels and upstreams (IsTransfer) are left out, because a rehearsal does not create them. With false, an object that is still a new
	// cluster's default counts as present.
	absent, differing := catalog.Compare(slices.DeleteFunc(s.wanted, catalog.IsTransfer), present, false)
	for _, o := range absent {
		s.out.Losses = append(s.out.Losses, catalog.Describe(o)+" has not come back")
	}
	for _, o := range differing {
		s.out.Losses = append(s.out.Losses, catalog.Describe(o)+" has come back in another form")
	}
	return nil
}
