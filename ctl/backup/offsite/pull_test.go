package offsite

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/ctl/backup/archive"
	"warren/metadata/base/must"
)

func TestPullNamesTheKeyThatItNeeds(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.newKey()
		s.backUp()
		s.push()
		needed, to := "is encrypted to "+s.recipients.names[0], t.TempDir()
		s.identities = nil
		_, err := s.pull(t.Context(), s.inventory(), to, "")
		requireError(t, err, needed+", and no secret key was given")
		s.newKey()
		_, err = s.pull(t.Context(), s.inventory(), to, "")
		requireError(t, err, needed+", and none of the given secret keys fits")
		if left := files(t, to); !errors.Is(err, ErrIdentity) || len(left) > 0 {
			t.Errorf("the error %v, and %d files", err, len(left))
		}
	})
}

func TestPullOfOneBackup(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		if _, err := s.pull(t.Context(), s.inventory(), t.TempDir(), ""); !errors.Is(err, ErrNoBackup) {
			t.Errorf("pull of an empty prefix: %v", err)
		}
		id, _ := s.backUp()
		s.backUp()
		s.push()
		if r := must.Value(s.pull(t.Context(), s.inventory(), t.TempDir(), id))(t); !slices.Equal(r.IDs, []string{id}) || r.Files != 1 {
			t.Errorf("pull: %+v", r)
		}
		_, err := s.pull(t.Context(), s.inventory(), t.TempDir(), "nope")
		requireError(t, err, `has no backup "nope"`)
	})
}

func TestPullRepairsADamagedFile(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		_, block := s.backUp()
		s.push()
		to := t.TempDir()
		must.Value(s.pull(t.Context(), s.inventory(), to, ""))(t)
		must.Succeed(t, os.Truncate(filepath.Join(to, "data", block.File), 30))
		must.Value(s.pull(t.Context(), s.inventory(), to, ""))(t)
		s.requireSameFiles(to)
	})
}

// Whatever happens to one object, verify names it, and a pull brings all else.
func TestEveryDamagedObjectIsNamed(t *testing.T) {
	inBothSites(t, func(t *testing.T, s *site) {
		id, _ := s.backUp()
		s.push()
		for key, whole := range s.store.Objects() {
			flipped := slices.Clone(whole)
			flipped[len(flipped)-9]++
			for _, harmed := range [][]byte{flipped, whole[:len(whole)/2], nil} {
				s.store.Put(key, harmed)
				if harmed == nil {
					s.store.Delete(key)
				}
				in := s.inventory()
				found := must.Value(Verify(t.Context(), in, nil))(t)
				if harmed != nil || !strings.Contains(key, ".json") {
					requireError(t, errors.Join(found.Damaged[id]...), key)
				} else if !slices.Equal(found.SingleManifest, []string{id}) {
					t.Errorf("without %s, verify finds %+v", key, found)
				}
				to := t.TempDir()
				r := must.Value(s.pull(t.Context(), in, to, ""))(t)
				if !slices.Equal(r.IDs, []string{id}) {
					t.Errorf("with %s damaged, pull has done %+v", key, r)
				}
				if strings.HasPrefix(key, "w/data/") {
					requireError(t, errors.Join(r.Damaged...), key)
				} else {
					s.requireSameFiles(to)
				}
			}
			s.newStore()
			s.push()
		}
	})
}

func TestPullKeepsTheIntactBlocksOfADamagedFile(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		_, block := s.backUp()
		s.push()
		s.store.Put(s.dataKey(block), s.store.Objects()[s.dataKey(block)][:block.Offset+int64(block.Size)])
		to := t.TempDir()
		r := must.Value(s.pull(t.Context(), s.inventory(), to, ""))(t)
		dir := must.Value(archive.Open(to))(t)
		defer dir.Close()
		if _, err := dir.Read(block, nil); err != nil || len(r.Damaged) != 1 {
			t.Errorf("after %+v, the block cannot be read: %v", r, err)
		}
	})
}
