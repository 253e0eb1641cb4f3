package backup

import (
	"fmt"
	"slices"

	"warren/ctl/backup/archive"
	"warren/metadata/state"
)

// Selection says what of a directory is restored.
type Selection struct {
	ID     string   // empty: the newest backup that has what is asked for
	VHosts []string // empty: all; with Queue, the default virtual host
	// Queue is the only queue to restore, and ToQueue the name that it is restored under; both may be empty.
	Queue, ToQueue string
}

// SelectionError means that the directory does not have what was asked for, or that it cannot be asked for.
type SelectionError struct{ Text string }

// Error implements error.
func (e *SelectionError) Error() string { return e.Text }

func noSuch(format string, args ...any) error { return &SelectionError{fmt.Sprintf(format, args...)} }

func (s *Selection) includes(q archive.Name) bool {
	return (len(s.VHosts) == 0 || slices.Contains(s.VHosts, q.VHost)) && (s.Queue == "" || q.Name == s.Queue)
}

// Normalise fills in the defaults of a selection, and refuses one that makes no sense.
func (s *Selection) Normalise() error {
	s.VHosts = slices.Compact(slices.Sorted(slices.Values(s.VHosts)))
	switch {
	case s.Queue == "" && s.ToQueue != "":
		return noSuch("--to-queue needs --queue")
	case s.Queue != "" && len(s.VHosts) > 1:
		return noSuch("--queue takes one --vhost")
	case s.ToQueue == s.Queue:
		s.ToQueue = ""
	case s.ToQueue != "" && (state.IsHoldingQueue(s.Queue) || state.IsHoldingQueue(s.ToQueue)):
		return noSuch("--to-queue does not work with an exchange's own queue")
	}
	if s.Queue != "" && len(s.VHosts) == 0 {
		s.VHosts = []string{"/"}
	}
	return nil
}

// choose loads the backup to restore. It never passes over a newer backup that it cannot read.
func (s *Selection) choose(dir *archive.Dir) (_ *archive.Backup, notes []string, _ error) {
	if err := s.Normalise(); err != nil {
		return nil, nil, err
	}
	ids, err := dir.IDs()
	switch {
	case err != nil:
		return nil, nil, err
	case len(ids) == 0:
		return nil, nil, noSuch("%s has no finished backup", dir.Path())
	case s.ID != "" && !slices.Contains(ids, s.ID):
		return nil, nil, noSuch("%s has no backup %q; warren backup list shows which it has", dir.Path(), s.ID)
	case s.ID != "":
		ids = []string{s.ID}
	}
	var lacks error
	for _, id := range slices.Backward(ids) {
		b, damaged, err := dir.Load(id)
		if err != nil {
			return nil, nil, fmt.Errorf("%w; --id chooses another backup", err)
		}
		if why := s.lackedBy(b); why != nil {
			notes, lacks = append(notes, why.Error()), why
			continue
		}
		for _, err := range damaged {
			notes = append(notes, err.Error()+"; its copy is used")
		}
		if len(s.VHosts) == 0 && len(b.VHosts) > 0 {
			notes = append(notes, fmt.Sprintf("backup %s has only the vhosts %q", b.ID, b.VHosts))
		}
		return b, notes, nil
	}
	if len(ids) > 1 {
		return nil, nil, noSuch("%v, nor has any later one", lacks)
	}
	return nil, nil, lacks
}

func (s *Selection) lackedBy(b *archive.Backup) error {
	if s.Queue != "" {
		name := archive.Name{VHost: s.VHosts[0], Name: s.Queue}
		if !slices.ContainsFunc(b.Queues, func(q archive.Queue) bool { return q.Name == name }) {
			return noSuch("backup %s has no %s", b.ID, name)
		}
		return nil
	}
	if len(s.VHosts) == 0 {
		return nil
	}
	has, err := vhostsIn(b)
	for _, vhost := range s.VHosts {
		if err == nil && !slices.Contains(has, vhost) {
			return noSuch("backup %s has no vhost %q", b.ID, vhost)
		}
	}
	return err
}
