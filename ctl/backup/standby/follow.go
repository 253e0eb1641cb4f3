package standby

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/link"
	"warren/metadata/base/retry"
)

const (
	// DefaultInterval is the time from the beginning of one round to that of the next.
	DefaultInterval = 3 * time.Second
	// longestPause limits the back-off after failed rounds. It is long because each failed round may have copied much.
	longestPause = 30 * time.Second
	// outdatedPerSecond sets the pause after a round: one second for this many bytes that the previous round copied in vain.
	outdatedPerSecond = 32 << 20
	// superviseInterval is how often the follower tries to seal the old cluster after a take-over.
	superviseInterval = 500 * time.Millisecond
	reportTimeout     = 5 * time.Second

	upToDate = "The standby is up to date"
)

// FollowOptions say which cluster Follow follows, and how.
type FollowOptions struct {
	backup.CreateOptions
	// Name, Source and MapNodes go into the Record.
	Name             string
	Source, MapNodes map[string]string
	Interval         time.Duration
	// MaxKept is how many bytes the kept parts may take. With nil, that is a share of the free space.
	MaxKept *int64
	// Print is called with a line for the operator when the standby's state changes.
	Print func(text string)
}

// Follow keeps a standby's directory up to date by making one backup (a cut) of the primary cluster after another, called rounds. It runs
// until ctx ends, or until another cluster has taken over and the old one is sealed against clients. It fails only at its start; later
// faults are reported and retried.
func Follow(ctx context.Context, path string, o FollowOptions) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return fmt.Errorf("create the standby's directory: %w", err)
	}
	if err := checkUnused(path); err != nil {
		return err
	}
	held, err := lock(ctx, path, followerLock)
	if err != nil {
		return err
	}
	defer held.Close()
	f := &follower{o: o}
	f.warn, f.tell = f.sayDelay, o.Print
	// A take-over (promotion) needs the directory for itself, and so does Release. So each turn waits until neither runs, and is cancelled
	// as soon as one begins.
	for !f.ended && awaitPromotion(ctx, path, false) {
		turn, yield := context.WithCancel(ctx)
		var watching sync.WaitGroup
		watching.Go(func() {
			awaitPromotion(turn, path, true)
			yield()
		})
		err := f.turn(turn, path)
		failed := err != nil && turn.Err() == nil && !locked(path, promoteLock)
		yield()
		watching.Wait()
		if failed {
			return err
		}
	}
	return nil
}

// checkUnused refuses a directory of ordinary backups, because the first round would remove them all.
func checkUnused(path string) error {
	dir, err := archive.Open(path)
	if errors.Is(err, archive.ErrNoBackups) {
		dir, err = archive.OpenForWriting(path, true) // succeeds only if the directory is empty
	}
	if err != nil {
		return err
	}
	defer dir.Close()
	ids, err := dir.IDs()
	if len(ids) > 0 && !dir.IsStandby() {
		return fmt.Errorf("%s has backups, and %w; a follower would remove them, so name a new one", path, ErrNoStandby)
	}
	return err
}

// follower is the state of Follow.
type follower struct {
	cutWriter    // the open directory, its Record, and the connection to the primary
	o            FollowOptions
	compactor    archive.Compactor
	begun, ended bool     // the first turn has started; nothing is left to follow
	printed      []string // the lines of the last sayNew
	failures     int      // in a row
}

// turn opens the directory and makes rounds until ctx ends, which it does when a take-over needs the directory. Once a take-over has begun,
// it calls superviseTakeover instead.
func (f *follower) turn(ctx context.Context, path string) (err error) {
	f.options = f.o.CreateOptions
	if f.dir, err = archive.OpenForWriting(path, true); err != nil {
		return err
	}
	defer f.close()
	if f.Record, err = Read(path); errors.Is(err, ErrNoStandby) {
		f.Record = &Record{Format: format, ID: rand.Text(), Name: f.o.Name, Since: time.Now()}
	} else if err != nil {
		return err
	}
	f.Delay = "" // left over from a round that was killed
	// Another command may have changed the kept parts since the last turn.
	f.MaxKept, f.sweeper = f.o.MaxKept, archive.Sweeper{}
	if !f.begun && f.Takeover == nil {
		if err := f.begin(ctx); err != nil {
			return err
		}
	}
	f.begun = true
	for pause := time.Duration(0); !f.ended && retry.Sleep(ctx, pause) && ctx.Err() == nil; {
		pause = superviseInterval
		if f.Takeover != nil {
			f.superviseTakeover(ctx)
		} else {
			pause = f.follow(ctx)
		}
	}
	return nil
}

// begin connects to the primary with the operator's options, and stores them if they work. Options that have worked before
// are accepted even while the primary cannot be reached.
func (f *follower) begin(ctx context.Context) (err error) {
	if f.o.MapNodes != nil {
		f.MapNodes = f.o.MapNodes
	}
	f.primary, err = backup.ConnectSite(ctx, f.o.Dial, f.Primary.ID, nil)
	switch {
	case errors.Is(err, backup.ErrOtherCluster):
		return fmt.Errorf("%w. %s keeps the cut of its own primary; follow another cluster into a new directory", err, f.dir.Path())
	case err != nil && f.Primary.ID != "" && maps.Equal(f.Source, f.o.Source) && !errors.Is(err, link.ErrCookie):
		return nil
	case err != nil:
		return err
	}
	f.Primary, f.Source = clusterOf(f.primary), f.o.Source
	if err := f.save(); err != nil {
		return err
	}
	f.o.Print(fmt.Sprintf("Following the cluster of %s into %s", f.Primary.Node, f.dir.Path()))
	_ = f.report(ctx) // the first round may be long, so report now; errors are ignored, because each round reports again
	return nil
}

// follow makes a round, and returns the pause after it.
func (f *follower) follow(ctx context.Context) time.Duration {
	began, interval := time.Now(), cmp.Or(f.o.Interval, DefaultInterval)
	err := f.connect(ctx)
	reached := err == nil
	if reached {
		err = f.round(ctx, &f.compactor)
	}
	if ctx.Err() != nil {
		return 0
	}
	if err != nil {
		f.Failure, f.compactor = err.Error(), archive.Compactor{}
		_ = f.save() // if this fails, the primary and the log still get the failure
	}
	var unreported error
	if reached {
		unreported = f.report(ctx)
	}
	if ctx.Err() == nil {
		f.sayState(unreported)
	}
	if err == nil {
		f.failures = 0
		return pauseAfter(time.Since(began), interval, f.outdated)
	}
	f.disconnect()
	if !reached {
		return interval
	}
	f.failures++
	return min(time.Duration(f.failures)*interval, longestPause)
}

// pauseAfter returns the pause after a successful round: the rest of the interval, and at least a tenth of it. The pause is longer, up to a
// whole interval, if many bytes of the previous round were outdated. If a backlog is replaced between two cuts, each round copies all of it
// anyway, and rounds without a break would only slow the primary.
func pauseAfter(took, interval time.Duration, outdated int64) time.Duration {
	rest := time.Duration(float64(outdated) / outdatedPerSecond * float64(time.Second))
	return max(interval-took, interval/10, min(rest, interval))
}

// report tells the primary the age of the last complete cut and the most pressing trouble, for its monitoring.
func (f *follower) report(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return f.primary.Ask(ctx, func(ctx context.Context, n admin.Node) error {
		age := cmp.Or(f.Complete, &Cut{Moment: f.Since}).Age()
		_, err := admin.ReportStandby.Ask(ctx, n, admin.Standby{Name: f.Name, Age: age, Problem: cmp.Or(f.troubles()...)})
		return err
	})
}

// sayState tells the operator the standby's warnings and notes, or that it is up to date.
func (f *follower) sayState(unreported error) {
	var lines []string
	for _, text := range f.troubles() {
		lines = append(lines, "Warning: "+text)
	}
	if len(lines) == 0 {
		lines = []string{upToDate}
	}
	if unreported != nil && f.Failure == "" {
		lines = append(lines, fmt.Sprintf("Warning: the primary was not told the age of the cut: %v", unreported))
	}
	for _, text := range f.Notes {
		lines = append(lines, "Note: "+text)
	}
	f.sayNew(append(lines, f.keptLines()...)...)
}

// sayDelay warns of a slow round. It forgets that "up to date" was said, so that the end of the round says so again.
func (f *follower) sayDelay(text string) {
	f.sayNew(append(slices.DeleteFunc(slices.Clone(f.printed), func(line string) bool { return line == upToDate }), "Warning: "+text)...)
}

// localPortPattern matches the local port in a network error, which differs at each attempt.
var localPortPattern = regexp.MustCompile(`:\d+->`)

// sayNew prints the lines that were not among those of the previous call.
func (f *follower) sayNew(lines ...string) {
	for _, line := range lines {
		same := func(old string) bool {
			return localPortPattern.ReplaceAllString(old, "") == localPortPattern.ReplaceAllString(line, "")
		}
		if !slices.ContainsFunc(f.printed, same) {
			f.o.Print(line)
		}
	}
	f.printed = lines
}

// superviseTakeover replaces a round once a take-over has begun. It seals the old cluster after a forced take-over, resumes following if the switch
// was given up, and otherwise reports the state. It never continues the take-over, which only an operator may do.
func (f *follower) superviseTakeover(ctx context.Context) {
	defer f.disconnect()
	switch t := f.Takeover; {
	// Done: the target serves. Fenced: the old cluster is sealed as superseded.
	case t.Done && t.Fenced:
		f.sayNew(fmt.Sprintf("The cluster of %s has taken over, and the old one is sealed; there is nothing left to follow", t.Target.Node))
		f.ended = true
	// The target is to serve (Accepted) although the old cluster could not be sealed.
	case t.Forced && t.Accepted && !t.Fenced:
		if err := f.sealOldPrimary(ctx); err != nil && ctx.Err() == nil {
			f.sayNew("Warning: the old cluster is not sealed yet, so both sites can serve; trying again: " + err.Error())
		}
	case !t.Forced && f.connect(ctx) == nil && f.switchAbandoned(f.primary.Info().Seal):
		f.sayNew("The switch was given up, since the primary serves; following it again")
		f.Takeover = nil // the next round saves the record before it removes a cut
	default:
		f.sayNew("Warning: a take-over is unfinished; run warren standby promote again")
	}
}
