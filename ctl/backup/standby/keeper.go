package standby

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/metadata/state"
)

// cutWriter holds a standby's directory open for writing, and takes cuts (consistent backups) of the primary cluster into it. Both the
// follower and a take-over embed it.
type cutWriter struct {
	*Record
	dir     *archive.Dir
	options backup.CreateOptions
	primary *backup.Site // nil while not connected
	// warn reports a state that lasts, such as a slow round. tell prints a line about a single event.
	warn, tell func(text string)
	sweeper    archive.Sweeper
	// sweepNote says why the last round could not remove old files, or is empty.
	sweepNote string
	// outdated is how many of the bytes that the round before the last wrote were no longer needed by the last (backup.Round.ObsoleteBytes).
	outdated int64
}

// save writes the record to the directory.
func (k *cutWriter) save() error {
	text, err := json.MarshalIndent(k.Record, "", " ")
	if err != nil {
		return err
	}
	return k.dir.WriteStandby(append(text, '\n'), k.Takeover != nil) // the record of a take-over is urgent, even on a full disk
}

// connect reaches the primary through any of its known nodes, unless it is connected already.
func (k *cutWriter) connect(ctx context.Context) (err error) {
	if k.primary == nil {
		k.primary, err = backup.ConnectSite(ctx, k.options.Dial, k.Primary.ID, k.Primary.Addresses)
	}
	return err
}

func (k *cutWriter) disconnect() {
	if k.primary != nil {
		k.primary.Close()
		k.primary = nil
	}
}

func (k *cutWriter) close() {
	k.disconnect()
	_ = k.dir.Close() // closing only releases locks
}

// recordDelay records and says why the current round is slow.
func (k *cutWriter) recordDelay(reason string) {
	k.Delay = reason
	_ = k.save()                                            // the round's own writes report a failing disk
	if k.Complete != nil || reason != backup.DelayCopying { // a long first round is normal, and shows its own progress
		k.warn("the round is slow: " + reason)
	}
}

// round takes a cut and stores it in the record, as Complete, or as Partial if it lacks queues. It then sweeps the older cuts, except the
// last complete one. If the disk is full, the round fails, but kept parts make room for the next one.
func (k *cutWriter) round(ctx context.Context, compactor *archive.Compactor) error {
	r, err := k.takeCut(ctx, compactor)
	if err == nil {
		return k.sweep(ctx, archive.SweepOptions{Newest: r.Backup, Compact: compactor != nil})
	}
	if archive.IsFull(err) {
		return errors.Join(err, k.sweep(ctx, archive.SweepOptions{MakeRoom: true}))
	}
	return err
}

// takeCut adds a cut to the directory, and saves the record that names it.
func (k *cutWriter) takeCut(ctx context.Context, compactor *archive.Compactor) (*backup.Round, error) {
	r, err := k.primary.Round(ctx, k.dir, k.options, compactor, k.recordDelay)
	k.Delay = ""
	if err != nil {
		return nil, err
	}
	before := *k.Record
	k.outdated = r.ObsoleteBytes
	k.Partial = &Cut{Backup: r.ID, Moment: r.CutTime, Queues: len(r.Queues), Messages: r.Messages(), Bytes: r.Bytes()}
	pause := k.Partial.Duration() // how long a take-over would last
	if r.Complete() {
		k.Complete, k.Partial = k.Partial, nil
	}
	k.Primary.Addresses, k.Failure, k.KeepDeleted = k.primary.Info().Addresses, "", r.KeepDeleted
	k.Problems, k.Notes = assessCut(r.Backup, k.primary.Info(), k.MapNodes)
	k.Notes = slices.Concat(k.Notes, firstFew(r.Notes))
	k.Held = firstFew(unackedExpiryNotes(r.Backup, pause))
	if k.sweepNote != "" {
		k.Notes = append(k.Notes, k.sweepNote)
	}
	if k.primary.Info().KeepDeleted == nil {
		k.Notes = append(k.Notes, "the standby keeps no purged or deleted messages until the primary has the feature flag "+state.FeatureRelease9)
	}
	if err := k.save(); err != nil {
		*k.Record = before
		return nil, err
	}
	return r, nil
}

// sealOldPrimary seals the old cluster as superseded, so that it serves no clients, and records that. After a planned switch, the cluster must still
// have the seal under which the last cut was taken.
func (k *cutWriter) sealOldPrimary(ctx context.Context) error {
	if err := k.connect(ctx); err != nil {
		return err
	}
	was := k.seal(state.SealLeaving)
	if k.Takeover.Forced {
		was = k.primary.Info().Seal
	}
	if err := swapSeal(ctx, k.primary, was, k.seal(state.SealSuperseded)); err != nil {
		return err
	}
	k.Takeover.Fenced = true
	return k.save()
}
