package standby

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/metadata/state"
)

// firstFew shortens a list of sentences of one kind.
func firstFew(all []string) []string {
	const most = 5
	if len(all) <= most {
		return all
	}
	return append(all[:most:most], fmt.Sprintf("and %d more of that kind", len(all)-most))
}

// assessCut checks a cut, the standby's latest backup of the primary. problems would make a take-over with it fail or be incomplete. notes
// name what the operator would have to do by hand.
func assessCut(b *archive.Backup, primary admin.BackupClusterInfo, mapNodes map[string]string) (problems, notes []string) {
	var missing, unmapped, transient []string
	for _, m := range b.Missing {
		missing = append(missing, fmt.Sprintf("the newest cut is partial: %s", m))
	}
	objects, err := catalog.Unpack(b.Catalog)
	for _, o := range objects {
		nodes := catalog.NamedNodes(o)
		if i := slices.IndexFunc(nodes, func(node string) bool { return mapNodes[node] == "" }); i >= 0 {
			unmapped = append(unmapped, fmt.Sprintf("%s names the node %q; say with --map-node what that is called at the second site, "+
				"even if the name is the same",
				catalog.Describe(o), nodes[i]))
		}
		if catalog.IsTransientQueue(o) {
			transient = append(transient, catalog.Describe(o)+" is not durable, so its messages stay behind; if it has any, a switch needs --discard-transient")
		}
	}
	problems, notes = slices.Concat(firstFew(missing), firstFew(b.Caveats), firstFew(unmapped)), firstFew(transient)
	if err != nil {
		problems = append(problems, err.Error())
	}
	if isOlderVersion(b.Version, primary.Version) {
		problems = append(problems, fmt.Sprintf("the primary runs version %s, and the follower only %s; upgrade the second site",
			primary.Version, b.Version))
	}
	if primary.Seal.Role == state.SealSuperseded {
		problems = append(problems, "the primary is sealed: "+primary.Seal.Reason()+"; follow that one, into a new directory")
	}
	if t := primary.DefaultType; t != "" && t != state.Classic.String() {
		notes = append(notes, "the second site's configuration needs default_queue_type = "+t)
	}
	if primary.Adopting {
		notes = append(notes, "the second site does not continue the primary's adoption, so what reaches RabbitMQ after a switch stays there")
	}
	if primary.StaticShovels > 0 {
		notes = append(notes, "the shovels in the primary's configuration are not copied")
	}
	return problems, notes
}

// isOlderVersion compares two versions without their patch numbers, which change no format.
func isOlderVersion(version, than string) bool {
	minor := func(text string) []int {
		v := make([]int, 2)
		_, _ = fmt.Sscanf(text, "%d.%d", &v[0], &v[1]) // a part that is not a number counts as 0
		return v
	}
	return slices.Compare(minor(version), minor(than)) < 0
}

// troubles are all reasons not to rely on the standby, the most pressing first.
func (r *Record) troubles() (all []string) {
	if r.Failure != "" {
		all = append(all, "the last round has failed: "+r.Failure)
	}
	all = append(all, r.Problems...)
	if r.Complete == nil {
		all = append(all, "there is no complete cut yet")
	}
	return all
}

// Status is the current state of a standby's directory.
type Status struct {
	*Record
	// Following and Promoting report whether a follower or a take-over is running.
	Following, Promoting bool
	// Troubles are the reasons not to rely on the standby.
	Troubles []string
	// Chosen is the cut that promote --force takes; nil if there is none, or the operator has to choose.
	Chosen *Cut
	// Kept are the messages that the primary no longer has and the directory keeps, the oldest first.
	Kept []KeptQueue
}

// ReadStatus returns the status of a standby's directory, without asking any cluster. Its errors are those of Read.
func ReadStatus(path string) (*Status, error) {
	// The record is read twice: first for Read's error if the directory is no standby's, and again under the lock, when the cuts that it
	// names can no longer be removed.
	if _, err := Read(path); err != nil {
		return nil, err
	}
	dir, err := archive.Open(path) // while the directory is open, no cut is removed
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	r, err := Read(path)
	if err != nil {
		return nil, err
	}
	s := &Status{Record: r, Following: locked(path, followerLock), Promoting: locked(path, promoteLock)}
	if !s.Following && !s.Promoting {
		r.Delay = "" // left over from a round that was killed
	}
	if s.Kept, err = readKept(dir, r); err != nil {
		r.Notes = append(r.Notes, "the list of kept messages is incomplete: "+err.Error())
	}
	if r.Takeover != nil {
		return s, nil
	}
	// Held are notes about messages that consumers hold.
	s.Troubles, r.Notes = r.troubles(), append(r.Notes, r.Held...)
	if !s.Following {
		s.Troubles = append(s.Troubles, "no follower is running")
	}
	var disk unix.Statfs_t
	// with a full disk, the follower cannot even record its failure
	if unix.Statfs(path, &disk) == nil && disk.Blocks > 0 && disk.Bavail == 0 {
		s.Troubles = append(s.Troubles, "the directory's disk is full")
	}
	if err := checkOwner(path, os.Geteuid()); err != nil {
		r.Notes = append(r.Notes, "this user cannot take over: "+admin.TextOf(err))
	}
	if r.Complete == nil {
		return s, nil
	}
	if s.Chosen, err = forcedCut(dir, r); err != nil {
		s.Troubles = append(s.Troubles, admin.TextOf(err))
	}
	if r.Complete.Age() > admin.StandbyLagThreshold {
		s.Troubles = append(s.Troubles, "the last complete cut is older than "+admin.FormatDuration(admin.StandbyLagThreshold))
	}
	if err := checkFiles(dir, cmp.Or(s.Chosen, r.Complete).Backup); err != nil {
		s.Troubles = append(s.Troubles, err.Error())
	}
	return s, nil
}

// checkFiles fails if a data file of a backup is damaged or missing. It reads only the files that have changed, or that have not been
// checked for a long time.
func checkFiles(dir *archive.Dir, id string) error {
	b, _, err := dir.Load(id)
	if err != nil {
		return err
	}
	dir.AdoptStamps(b)
	for _, q := range b.Queues {
		for _, block := range q.Blocks {
			if err := dir.Check(block, archive.VerificationTTL); err != nil {
				return err
			}
		}
	}
	return nil
}
