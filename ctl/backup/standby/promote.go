package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file carries out a take-over. The follower is the process that keeps the standby's directory up to date, and a round takes one cut
// of the primary into that directory. The directory's Record names the last complete cut (Complete), the newest cut if that is incomplete
// (Partial), and the progress of a take-over (Takeover). During a switch, the target has the seal SealFilling, and the primary SealLeaving.

const (
	// yieldTimeout is how long the follower has to close the directory.
	yieldTimeout = 30 * time.Second
	// undoTimeout is how long a switch that has failed tries to remove a seal.
	undoTimeout = 20 * time.Second
	// noticeAfter is how long the switch waits for a cluster before it tells the operator.
	noticeAfter = 3 * time.Second
)

// PromoteOptions say which cluster takes over.
type PromoteOptions struct {
	Primary, Target backup.Dial
	Version         string
	// Force takes over even if the primary does not answer, and without the parts that the target refuses.
	Force bool
	// Partial takes the newest cut although it lacks queues, and Complete the last one that has them all.
	Partial, Complete bool
	// DiscardTransient leaves the messages of queues that are not durable behind.
	DiscardTransient bool
	// DiscardExpired gives up the messages that consumers hold beyond their time to live, or that expire during the pause.
	DiscardExpired bool
	DryRun         bool
	// Restore holds the callbacks of the restore, and MapNodes if that differs from the follower's.
	Restore backup.RestoreOptions
	Print   func(text string)
}

// UnfinishedError is an error after which a cluster may still be sealed. Repeating the call resumes the take-over.
type UnfinishedError struct{ Err error }

// Error implements error.
func (e *UnfinishedError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *UnfinishedError) Unwrap() error { return e.Err }

// promotion is the state of one call of Promote.
type promotion struct {
	cutWriter
	o      PromoteOptions
	target *backup.Site
	// primaryErr is the error from connecting to the primary, or nil if it answers.
	primaryErr error
	printed    sync.Map // the texts that sayOnce has said
}

// Promote makes an empty cluster, the target, take over from the primary by restoring a cut (a backup in the standby's directory) into it.
// Meanwhile both clusters are sealed, which keeps clients out (standby.md, The switch). After a dry run, the result describes what would be
// done.
func Promote(ctx context.Context, path string, o PromoteOptions) (*Takeover, error) {
	if _, err := Read(path); err != nil {
		return nil, err
	}
	held, err := lock(ctx, path, promoteLock)
	if err != nil {
		return nil, err
	}
	defer held.Close()
	p := &promotion{o: o, cutWriter: cutWriter{options: backup.CreateOptions{Dial: o.Primary, Version: o.Version}}}
	p.tell = p.sayOnce
	p.warn = func(text string) { p.sayOnce("Warning: " + text) }
	if p.dir, err = takeFromFollower(ctx, path); err != nil {
		return nil, err
	}
	defer p.close()
	if p.Record, err = Read(path); err != nil {
		return nil, err
	}
	if p.target, err = backup.ConnectSite(ctx, o.Target, "", nil); err != nil {
		return nil, err
	}
	defer p.target.Close()
	t, err := p.run(ctx)
	if err != nil && p.Takeover != nil && !p.Takeover.Done {
		err = &UnfinishedError{err}
	}
	return t, err
}

// takeFromFollower opens the directory for writing, and waits for a running follower to close it.
func takeFromFollower(ctx context.Context, path string) (*archive.Dir, error) {
	for began := time.Now(); ; {
		dir, err := archive.OpenForWriting(path, false)
		if !errors.Is(err, vfs.ErrLocked) {
			return dir, err
		}
		if time.Since(began) > yieldTimeout || !retry.Sleep(ctx, lockPollInterval/2) {
			return nil, fmt.Errorf("%s is %w: its follower hangs; end that, and run the command again", path, vfs.ErrLocked)
		}
	}
}

func (p *promotion) say(format string, args ...any) { p.o.Print(fmt.Sprintf(format, args...)) }

// sayOnce says a text unless it has been said before.
func (p *promotion) sayOnce(text string) {
	if _, again := p.printed.LoadOrStore(text, true); !again {
		p.o.Print(text)
	}
}

func lines(all []string) string { return strings.Join(firstFew(all), "\n") }

// requireForce refuses losses, unless the operator has forced the take-over: then it warns of them.
func (p *promotion) requireForce(losses []string, remedy string) error {
	if len(losses) > 0 && !p.o.Force {
		return refuse("%s\n%s", lines(losses), remedy)
	}
	for _, text := range firstFew(losses) {
		p.warn(text)
	}
	return nil
}

// run begins a take-over or resumes the recorded one. It refuses if the target or the options do not fit the record, or if
// the primary is silent and Force is not set.
func (p *promotion) run(ctx context.Context) (*Takeover, error) {
	if p.o.Restore.MapNodes != nil {
		if kept := p.MapNodes; p.o.DryRun {
			defer func() { p.MapNodes = kept; _ = p.save() }() // the dry run's round saves the record, so put the old names back
		}
		p.MapNodes = p.o.Restore.MapNodes
	}
	// The primary is needed unless the take-over is done and the primary is already sealed as superseded (Fenced).
	if t := p.Takeover; t == nil || !t.Done || !t.Fenced {
		p.primaryErr = p.connect(ctx)
	}
	if p.primary != nil && p.switchAbandoned(p.primary.Info().Seal) {
		p.say("Note: the earlier switch was given up, since the primary no longer has its seal")
		p.Takeover = nil
	}
	t := p.Takeover
	// A recorded take-over is resumed if it has chosen its cut and has the same target. Its later steps are Accepted (the target is to
	// serve), Fenced (the old cluster is sealed as superseded) and Done (the target is unsealed).
	resumed := t != nil && t.Cut != nil && t.Target.ID == p.target.Info().ID
	switch {
	case t != nil && t.Accepted && !resumed:
		return nil, refuse("the cluster of %s (ID %s) has got this standby's messages; if it is lost, warren backup restore brings them to another",
			t.Target.Node, t.Target.ID)
	case t != nil && p.o.DryRun:
		return nil, refuse("a dry run is too late: a take-over by the cluster of %s has begun", t.Target.Node)
	case resumed && p.requestedCut() != nil && p.requestedCut().Backup != t.Cut.Backup:
		return nil, p.cutAlreadyChosenError(p.requestedCut())
	// A silent primary requires Force, unless a resumed take-over was forced before or has already sealed the primary as superseded.
	case p.primaryErr != nil && !p.o.Force && (!resumed || !t.Forced && !t.Fenced):
		return nil, p.needsForceError()
	case resumed:
		t.Forced = t.Forced || p.primaryErr != nil && !t.Fenced
	default:
		cut, err := p.prepare(ctx)
		if err != nil || p.o.DryRun {
			return &Takeover{Target: clusterOf(p.target), Cut: cut, Forced: p.primaryErr != nil}, err
		}
		if err := p.begin(ctx); err != nil {
			return nil, err
		}
	}
	return p.Takeover, p.finish(ctx)
}

// needsForceError is the refusal of a take-over without Force while the primary does not answer. It says what Force would do.
func (p *promotion) needsForceError() error {
	cut, err := p.choose()
	if err != nil {
		return refuse("the primary does not answer: %v\n%v", p.primaryErr, err)
	}
	return refuse("the primary does not answer: %v\nWith --force, %s takes over with the %d messages of a cut that is %s old. "+
		"If the primary still runs, both sites then serve until it can be sealed, so keep the clients away from it",
		p.primaryErr, p.target.Info().Node, cut.Messages, admin.FormatDuration(cut.Age()))
}

// prepare makes the checks and the round that are possible while the primary still serves. It returns the cut that the take-over is
// expected to restore.
func (p *promotion) prepare(ctx context.Context) (*Cut, error) {
	if err := p.checkTarget(ctx); err != nil {
		return nil, err
	}
	if err := p.checkAlarms(ctx); err != nil {
		return nil, err
	}
	if p.primaryErr != nil {
		p.say("Warning: the primary does not answer: %v", p.primaryErr)
	} else if err := p.catchUp(ctx); err != nil {
		return nil, err
	}
	cut, err := p.choose()
	if err != nil {
		return nil, err
	}
	for _, text := range p.Problems {
		p.warn(text)
	}
	for _, text := range p.Notes {
		p.say("Note: %s", text)
	}
	if p.Partial != nil && p.requestedCut() == nil {
		p.say("Note: of the two cuts, this takes the one that is %s old, since it has every message of the other", admin.FormatDuration(cut.Age()))
	}
	if err := p.dryRunRestore(ctx, cut); err != nil || p.primaryErr != nil {
		return cut, err
	}
	lost, err := p.checkUnacked(ctx, cut) // check last, because more messages expire all the time
	expected := *cut
	expected.Messages -= min(lost, cut.Messages)
	return &expected, err
}

// catchUp checks that the primary is fit for a planned switch, and takes a fresh cut while it still serves.
func (p *promotion) catchUp(ctx context.Context) error {
	if err := checkSeal(p.primary, p.ID); err != nil {
		return err
	}
	from, to := p.primary.Info(), p.target.Info()
	var risks []string
	if len(from.Away)+len(from.Unfinished) > 0 {
		risks = append(risks, "the primary has an unfinished adoption or restore, and so lacks messages")
	}
	if isOlderVersion(to.Version, from.Version) {
		risks = append(risks, fmt.Sprintf("%s runs version %s, and the primary %s", to.Node, to.Version, from.Version))
	}
	if err := p.requireForce(risks, "Nothing was changed; --force switches all the same"); err != nil {
		return err
	}
	if err := p.checkTransient(ctx); err != nil {
		return err
	}
	if p.Takeover != nil { // An earlier take-over had another target or no cut. Forget its cut, which the round may remove.
		p.Takeover = &Takeover{Target: p.Takeover.Target}
	}
	return p.round(ctx, nil)
}

// begin records the take-over, seals the clusters, and records the cut that the target is to get. If sealing or the cut
// fails, it tries to remove the seals again.
func (p *promotion) begin(ctx context.Context) error {
	p.Takeover = &Takeover{Target: clusterOf(p.target)}
	if err := p.save(); err != nil {
		return err
	}
	cut, err := p.sealAndCut(ctx)
	if err != nil {
		return p.undoSeals(ctx, err)
	}
	p.Takeover.Cut, p.Takeover.Forced = cut, p.primaryErr != nil
	return p.save()
}

// sealAndCut seals the target and, if it answers, the primary. It then takes the last cut, and returns the cut to restore.
func (p *promotion) sealAndCut(ctx context.Context) (*Cut, error) {
	if err := sealAndWait(ctx, p.target, p.seal(state.SealFilling)); err != nil {
		return nil, fmt.Errorf("seal the cluster of %s: %w", p.target.Info().Node, err)
	}
	if err := p.checkTarget(ctx); err != nil { // a client may have declared something before the seal
		return nil, err
	}
	if p.primaryErr != nil {
		return p.choose()
	}
	if cmp.Or(p.Partial, p.Complete).Age() > DefaultInterval { // catch up first, or the clients would wait while the backlog is copied
		if err := p.round(ctx, nil); err != nil {
			return nil, err
		}
	}
	p.say("Sealing the primary; its clients wait from now on")
	if err := sealAndWait(ctx, p.primary, p.seal(state.SealLeaving)); err != nil {
		return nil, fmt.Errorf("seal the primary: %w", err)
	}
	if err := p.round(ctx, nil); err != nil {
		return nil, fmt.Errorf("take the last cut: %w", err)
	}
	if err := p.checkTransient(ctx); err != nil {
		return nil, err
	}
	return p.choose()
}

// undoSeals removes the seals of a switch that has failed, even if ctx has ended, and returns cause. If a seal cannot be
// removed, the take-over stays in the record.
func (p *promotion) undoSeals(ctx context.Context, cause error) error {
	open := func(s *backup.Site, role string) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		return swapSeal(ctx, s, p.seal(role), state.Seal{})
	}
	if p.primary != nil {
		if open(p.primary, state.SealLeaving) != nil {
			return cause
		}
		p.say("The switch is given up, and the primary serves")
	}
	if open(p.target, state.SealFilling) != nil {
		return cause
	}
	p.Takeover = nil
	return errors.Join(cause, p.save())
}

// finish restores the cut into the target, seals the primary as superseded, and only then unseals the target. Each step is recorded, so
// that a repeat resumes after it.
func (p *promotion) finish(ctx context.Context) error {
	t := p.Takeover
	if !t.Done {
		if err := p.target.Refresh(ctx); err != nil {
			return err
		}
		defer p.warnIfUnresponsive(ctx, p.target, "the new cluster does not answer, or has lost its majority; bring its nodes back")()
	}
	if !t.Accepted {
		p.say("Filling the cluster of %s with %d messages in %d queues, from a cut that is %s old",
			t.Target.Node, t.Cut.Messages, t.Cut.Queues, admin.FormatDuration(t.Cut.Age()))
		if err := p.restoreCut(ctx); errors.Is(err, errBlocked) {
			return p.abandonSwitch(ctx, err)
		} else if err != nil {
			return err
		}
		if err := p.requireForce(t.Losses, "To lose nothing, unseal the primary, empty the new cluster and switch again; --force accepts the loss"); err != nil {
			return err
		}
		t.Accepted = true
	}
	if err := p.save(); err != nil {
		return err
	}
	if !t.Fenced && p.primaryErr == nil {
		stop := p.warnIfUnresponsive(ctx, p.primary, "the primary does not answer, and both sites stay sealed until it does. "+
			"To serve now, interrupt this command and run it again with --force")
		err := p.sealOldPrimary(ctx)
		stop()
		if err != nil && !t.Forced {
			if p.primary.Refresh(ctx) == nil && p.switchAbandoned(p.primary.Info().Seal) {
				p.Takeover = nil // not saved; the follower reaches the same conclusion
				return refuse("the switch was given up, since somebody has unsealed the primary; empty the new cluster before you try again")
			}
			return fmt.Errorf("tell the primary that it is superseded: %w", err)
		}
	}
	if t.Done {
		return nil
	}
	if err := swapSeal(ctx, p.target, p.seal(state.SealFilling), state.Seal{}); err != nil {
		return fmt.Errorf("unseal the cluster of %s: %w", t.Target.Node, err)
	}
	t.Done = true
	return p.save()
}

// warnIfUnresponsive says text once if a cluster stops answering, since neither site serves meanwhile. It watches until stop is called.
func (p *promotion) warnIfUnresponsive(ctx context.Context, s *backup.Site, text string) (stop func()) {
	var watching sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	watching.Go(func() {
		for retry.Sleep(ctx, noticeAfter) {
			if !s.IsResponsive(ctx, noticeAfter) && ctx.Err() == nil {
				p.say("Waiting: %s", text)
				return
			}
		}
	})
	return func() { cancel(); watching.Wait() }
}
