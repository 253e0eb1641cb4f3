package archive

import (
	"slices"
	"testing"

	"warren/metadata/base/must"
)

func TestOldDisksDisplaceNoBetterBackup(t *testing.T) {
	for name, c := range map[string]struct {
		rescue    func(*Backup)
		regressed bool
	}{
		"as far":               {func(*Backup) {}, false},
		"further":              {func(b *Backup) { b.Queues[0].Next = 60 }, false},
		"behind":               {func(b *Backup) { b.Queues[0].Next = 21 }, true},
		"as far, with holes":   {func(b *Backup) { b.Missing = []MissingQueue{{Name: b.Queues[0].Name}} }, true},
		"older than the queue": {func(b *Backup) { b.Queues, b.Index = nil, 6 }, true},
	} {
		d := newDir(t)
		var all []*Backup
		for i := range 3 { // a nightly backup, and the same rescue twice
			b := write(t, d)
			b.Queues[0].ID, b.Queues[0].Next = 7, 51
			if i > 0 {
				b.FromData, b.Index = true, 9
				c.rescue(b)
			}
			must.Succeed(t, d.Commit(b))
			all = append(all, b)
		}
		if got := d.FindEarlierAhead(all[2], nil); (got != nil) != c.regressed {
			t.Errorf("%s: regressed is %v", name, got)
		}
		p, err := d.PruneTo(Retention{Keep: 1, DropLostQueues: true})
		must.Succeed(t, err)
		if slices.Contains(p.Removed, all[0].ID) == c.regressed {
			t.Errorf("%s: prune has removed %v of %s, %s and %s", name, p.Removed, all[0].ID, all[1].ID, all[2].ID)
		}
	}
}
