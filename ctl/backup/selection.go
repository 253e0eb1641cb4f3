package backup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/backup/archive"
	"warren/metadata/state"
)

// Selection says which backup of a directory is restored, and which of its virtual hosts or queues.
type Selection struct {
	ID     string   // empty: the backup of an unfinished restore, or else the newest that has the selected queue or virtual hosts
	VHosts []string // empty: all; with Queue, the default virtual host
	// Queue is the only queue to restore, and ToQueue the name that it is restored under; both may be empty.
	Queue, ToQueue string
}

// SelectionError means that the directory does not have what was asked for, or that the request is invalid.
type SelectionError struct{ Text string }

// Error implements error.
func (e *SelectionError) Error() string { return e.Text }

func badSelection(format string, args ...any) error {
	return &SelectionError{fmt.Sprintf(format, args...)}
}

// includes reports whether a queue is selected.
func (s *Selection) includes(q archive.Name) bool {
	return (len(s.VHosts) == 0 || slices.Contains(s.VHosts, q.VHost)) && (s.Queue == "" || q.Name == s.Queue)
}

// Normalise fills in the defaults of a selection, and refuses one that makes no sense.
func (s *Selection) Normalise() error {
	s.VHosts = slices.Compact(slices.Sorted(slices.Values(s.VHosts)))
	switch {
	case s.Queue == "" && s.ToQueue != "":
		return badSelection("--to-queue needs --queue")
	case s.Queue != "" && len(s.VHosts) > 1:
		return badSelection("--queue takes one --vhost")
	case s.ToQueue == s.Queue:
		s.ToQueue = ""
	case s.ToQueue != "" && (state.IsHoldingQueue(s.Queue) || state.IsHoldingQueue(s.ToQueue)):
		return badSelection("--to-queue does not work with an exchange's own queue, or with one of MQTT's")
	}
	if s.Queue != "" && len(s.VHosts) == 0 {
		s.VHosts = []string{"/"}
	}
	return nil
}

// candidates is the result of searching a directory for the backups that match a selection.
type candidates struct {
	dir *archive.Dir
	ids []string
	// newest holds each cluster's newest matching backup, the newest first.
	newest []*archive.Backup
	// several is true if the directory has backups of more than one cluster.
	several bool
	// unreadable are the IDs of the unreadable backups that are older than every readable backup of newest[0]'s cluster. They may belong to
	// another cluster.
	unreadable []string
	// notes tell the operator about the choice of newest[0].
	notes []string
}

// findCandidates finds the backups that match the selection. It fails instead of skipping a newer backup that it cannot read.
func (s *Selection) findCandidates(dir *archive.Dir) (*candidates, error) {
	ids, err := dir.IDs()
	switch {
	case err != nil:
		return nil, err
	case len(ids) == 0:
		return nil, badSelection("%s has no finished backup", dir.Path())
	case s.ID != "" && !slices.Contains(ids, s.ID):
		return nil, badSelection("%s has no backup %q; warren backup list shows which it has", dir.Path(), s.ID)
	}
	sh := &candidates{dir: dir, ids: ids}
	if s.ID != "" {
		ids = []string{s.ID}
	}
	var lacks error // why the newest backup does not match
	keptPart := ""  // the ID of the newest kept part that would match
	clusters := map[string]bool{}
	for _, id := range slices.Backward(ids) {
		b, damaged, err := dir.Load(id)
		if err != nil && len(sh.newest) == 0 {
			return nil, fmt.Errorf("%w; --id chooses another backup", err)
		}
		if err != nil {
			sh.unreadable = append(sh.unreadable, id)
			continue
		}
		if len(sh.newest) > 0 && b.Cluster == sh.newest[0].Cluster {
			sh.unreadable = nil
		}
		clusters[b.Cluster] = true
		why := s.missingFrom(b)
		switch {
		case b.IsKeptPart() && s.ID == "": // a kept part has only some of its cut's messages, so it is used only if it is named
			if why == nil && len(sh.newest) == 0 {
				keptPart = cmp.Or(keptPart, id)
			}
		case why == nil:
			sh.offer(b, damaged, len(s.VHosts) == 0)
		case len(sh.newest) == 0:
			sh.notes, lacks = append(sh.notes, why.Error()), cmp.Or(lacks, why)
		}
	}
	sh.several = len(clusters) > 1
	switch {
	case len(sh.newest) > 0:
		return sh, nil
	case keptPart != "":
		return nil, badSelection("%v; the standby keeps earlier messages of it, which --id %s chooses (see warren standby status)", lacks, keptPart)
	case len(ids) > 1:
		return nil, badSelection("%v; no earlier backup has it either", lacks)
	}
	return nil, lacks
}

// offer considers a matching backup that is older than those seen so far. It is taken if it is the first of its cluster. If everything is
// asked for, a backup of all virtual hosts (its VHosts is empty) also replaces a newer one of only some. damaged has the errors of the
// manifest files that Load has skipped.
func (sh *candidates) offer(b *archive.Backup, damaged []error, everything bool) {
	i := slices.IndexFunc(sh.newest, func(other *archive.Backup) bool { return other.Cluster == b.Cluster })
	switch {
	case i < 0:
		i, sh.newest = len(sh.newest), append(sh.newest, b)
	case everything && len(sh.newest[i].VHosts) > 0 && len(b.VHosts) == 0:
		if newer := sh.newest[i]; i == 0 {
			sh.notes = append(sh.notes, fmt.Sprintf("the newer backup %s has only the vhosts %q; --id %s chooses it",
				newer.ID, newer.VHosts, newer.ID))
		}
		sh.newest[i] = b
	default:
		return
	}
	for _, err := range damaged {
		if i == 0 {
			sh.notes = append(sh.notes, err.Error()+"; its copy is used")
		}
	}
}

// choose returns the newest backup. If the directory also has backups of other clusters, it refuses, unless those were restored completely
// into the newest backup's cluster, or anyCluster is set.
func (sh *candidates) choose(anyCluster bool) (*archive.Backup, error) {
	b := sh.newest[0]
	unrelated := func(other *archive.Backup) bool { return !wasRestoredInto(b, other.Cluster+"/", other.ID) }
	for _, id := range sh.unreadable {
		if !anyCluster && !wasRestoredInto(b, "", id) {
			return nil, badSelection("backup %s cannot be read and may be another cluster's, and nothing was restored; bring its "+
				"files back, or choose the newest with --id %s (%d messages)", id, b.ID, b.Messages())
		}
	}
	if !anyCluster && slices.ContainsFunc(sh.newest[1:], unrelated) {
		lines := []string{fmt.Sprintf("%s has backups of %d clusters, and nothing was restored. Choose one:",
			sh.dir.Path(), len(sh.newest))}
		for _, one := range sh.newest {
			lines = append(lines, fmt.Sprintf("--id %s for cluster %q (ID %s): %d messages in %d queues",
				one.ID, one.ClusterName, one.Cluster, one.Messages(), len(one.Queues)))
		}
		return nil, &SelectionError{strings.Join(lines, "\n")}
	}
	if sh.several {
		sh.notes = append(sh.notes, fmt.Sprintf("backup %s is of cluster %q; the directory also has backups of another "+
			"cluster, which --id chooses", b.ID, b.ClusterName))
	}
	return b, nil
}

// wasRestoredInto reports whether the backup id, or a later one, was restored completely into b's cluster. b.Predecessors lists such
// backups as CLUSTER/ID, and IDs sort by age. Only the entries that begin with prefix count, which is a cluster's ID and a slash, or empty.
func wasRestoredInto(b *archive.Backup, prefix, id string) bool {
	return slices.ContainsFunc(b.Predecessors, func(entry string) bool {
		_, restored, isBackup := strings.Cut(entry, "/")
		return isBackup && strings.HasPrefix(entry, prefix) && restored >= id
	})
}

// lastFullBackups maps each queue to the ID of the newest backup before b, of the same cluster, that has the queue in full.
func (sh *candidates) lastFullBackups(b *archive.Backup) map[archive.Name]string {
	last := map[archive.Name]string{}
	for _, id := range sh.ids {
		if id >= b.ID {
			break
		}
		old, _, err := sh.dir.Load(id)
		if err != nil || old.Cluster != b.Cluster {
			continue // skip unreadable backups and those of other clusters
		}
		for _, q := range old.Queues {
			if !slices.ContainsFunc(old.Missing, func(m archive.MissingQueue) bool { return m.Name == q.Name }) {
				last[q.Name] = id
			}
		}
	}
	return last
}

// earlierBackupHint returns a hint for the operator that names the newest backup before b with messages of a queue.
func (sh *candidates) earlierBackupHint(b *archive.Backup, name archive.Name) string {
	for _, id := range slices.Backward(sh.ids) {
		if id >= b.ID {
			continue
		}
		old, _, err := sh.dir.Load(id)
		if err != nil {
			continue // skip unreadable backups
		}
		for _, q := range old.Queues {
			if q.Name != name || len(q.Blocks) == 0 {
				continue
			}
			text := fmt.Sprintf("--id %s chooses an earlier backup with %d", id, q.Messages())
			if old.Cluster != b.Cluster {
				text += fmt.Sprintf(", which is of another cluster, %q", old.ClusterName)
			}
			return text
		}
	}
	return "no earlier backup that can be read has one"
}

// otherVHostsHint returns a hint that names the other virtual hosts in which a backup has a queue of the selected name, or "" if there are none.
func (s *Selection) otherVHostsHint(b *archive.Backup) string {
	var vhosts []string
	for _, q := range b.Queues {
		if q.Name.Name == s.Queue && q.VHost != s.VHosts[0] {
			vhosts = append(vhosts, q.VHost)
		}
	}
	if len(vhosts) == 0 {
		return ""
	}
	return fmt.Sprintf("it has a queue of that name in the vhosts %q, which --vhost chooses", vhosts)
}

// missingFrom returns an error that names the selected queue or virtual host that a backup lacks, or nil.
func (s *Selection) missingFrom(b *archive.Backup) error {
	if s.Queue != "" {
		name := archive.Name{VHost: s.VHosts[0], Name: s.Queue}
		if slices.ContainsFunc(b.Queues, func(q archive.Queue) bool { return q.Name == name }) {
			return nil
		}
		if hint := s.otherVHostsHint(b); hint != "" {
			return badSelection("backup %s has no %s; %s", b.ID, name, hint)
		}
		return badSelection("backup %s has no %s", b.ID, name)
	}
	if len(s.VHosts) == 0 {
		return nil
	}
	has, err := vhostsIn(b)
	for _, vhost := range s.VHosts {
		if err == nil && !slices.Contains(has, vhost) {
			return badSelection("backup %s has no vhost %q", b.ID, vhost)
		}
	}
	return err
}
