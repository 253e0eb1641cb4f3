package offsite

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/offsite/offsitetest"
	"warren/metadata/base/must"
)

func TestPullBringsBackWhatTwoPushesHaveUploaded(t *testing.T) {
	inBothSites(t, func(t *testing.T, s *site) {
		_, first := s.backUpData(make([]byte, 3*ageChunkBytes))
		s.push()
		before := s.store.Objects()
		s.backUp(first)
		if r := s.push(); r.Objects != 4 || r.Bytes > ageChunkBytes || r.Backups != 2 {
			t.Errorf("the second push should upload a list, a small data file and two manifests: %+v", r)
		}
		if r := s.push(); r.Objects != 0 {
			t.Errorf("a push without news: %+v", r)
		}
		for key, contents := range before {
			if !bytes.Equal(s.store.Objects()[key], contents) {
				t.Errorf("%s was overwritten", key)
			}
		}
		to := t.TempDir()
		for _, want := range []int{2, 0} {
			if r, err := s.pull(t.Context(), s.inventory(), to, ""); err != nil || r.Files != want || len(r.Damaged) > 0 {
				t.Errorf("pull: %+v, %v; want %d files", r, err, want)
			}
			s.requireSameFiles(to)
		}
		s.dir = to
		if r := s.push(); r.Objects != 0 || len(r.Unknown) > 0 {
			t.Errorf("the pulled directory does not take the place of the original: %+v", r)
		}
	})
}

func TestEncryptedObjectsAreAgeFilesAndShowNoSecret(t *testing.T) {
	inBothSites(t, func(t *testing.T, s *site) {
		s.backUp()
		notices := 0
		for range 2 {
			must.Value(s.pushWith(t.Context(), PushOptions{OnFirstClearPush: func() { notices++ }}))(t)
		}
		var all []byte
		for key, contents := range s.store.Objects() {
			all = append(all, contents...)
			if file, encrypted := strings.CutSuffix(key, ".age"); encrypted {
				plain := must.Value(io.ReadAll(must.Value(age.Decrypt(bytes.NewReader(contents), s.identities...))(t)))(t)
				if !bytes.Equal(plain, files(t, s.dir)[strings.TrimPrefix(file, "w")]) {
					t.Errorf("%s does not decrypt to its file", key)
				}
			}
		}
		for _, secret := range []string{password, body, "orders"} {
			if shown := bytes.Contains(all, []byte(secret)); shown == s.recipients.encrypts() || shown != (notices == 1) {
				t.Errorf("the bucket shows %q: %t, after %d notices", secret, shown, notices)
			}
		}
	})
}

func TestPushDeletesOnlyWhatPruneHasRemoved(t *testing.T) {
	inBothSites(t, func(t *testing.T, s *site) {
		oldest, unused := s.backUp()
		older, shared := s.backUp(unused)
		newest, _ := s.backUp(shared)
		s.push()
		s.prune(1)

		s.store.SetFault(offsitetest.Refusing(http.MethodDelete, http.StatusForbidden, "AccessDenied"))
		r := must.Value(s.tryPush())(t)
		requireError(t, r.NotDeleted, "may delete objects")
		if ids := s.wholeBackups(); len(ids) != 3 || len(r.Deleted) > 0 {
			t.Errorf("without the right to delete, the bucket has %v after %+v", ids, r)
		}

		s.store.SetFault(nil)
		if r := s.push(); !slices.Equal(r.Deleted, []string{oldest, older}) {
			t.Errorf("the push has deleted %v", r.Deleted)
		}
		if ids, keys := s.wholeBackups(), s.keys(); !slices.Equal(ids, []string{newest}) || len(keys) != 5 || slices.Contains(keys, s.dataKey(unused)) {
			t.Errorf("the bucket has %v", keys)
		}
	})
}

// A tool that mirrors the directory would empty the bucket here.
func TestLostDirectoryDeletesNothing(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		lost, _ := s.backUp()
		s.push()
		s.dir = t.TempDir()
		must.Succeed(t, must.Value(archive.OpenForWriting(s.dir, true))(t).Close())
		_, err := s.tryPush()
		requireError(t, err, "has no backup, so nothing was uploaded or deleted")

		time.Sleep(24 * time.Hour)
		s.backUp()
		fresh, _ := s.backUp()
		s.prune(1)
		if r, ids := s.push(), s.wholeBackups(); !slices.Equal(ids, []string{lost, fresh}) || !slices.Equal(r.Unknown, []string{lost}) {
			t.Errorf("the bucket has %v after %+v", ids, r)
		}

		must.Succeed(t, os.WriteFile(filepath.Join(s.dir, "PRUNED"), []byte("\ufeff"+lost+"\r\n"), 0o600))
		s.push()
		if ids := s.wholeBackups(); !slices.Equal(ids, []string{fresh}) {
			t.Errorf("after the operator has given up the lost backup, the bucket has %v", ids)
		}
	})
}

func TestDirectoriesWithTheSameIDsDoNotMix(t *testing.T) {
	inBothSites(t, func(t *testing.T, s *site) {
		theirs, _ := s.backUp()
		s.push()
		s.dir = t.TempDir()
		_, twin := s.backUp() // the same second, and so the same names
		sharing, _ := s.backUp(twin)
		r := must.Value(s.tryPush())(t)
		if !errors.Is(r.Failed[theirs], archive.ErrOtherOrigin) || !errors.Is(r.Failed[sharing], archive.ErrOtherOrigin) || r.Objects > 0 {
			t.Errorf("push: %+v", r)
		}
		if _, err := s.pull(t.Context(), s.inventory(), s.dir, ""); !errors.Is(err, archive.ErrOtherOrigin) {
			t.Errorf("pull: %v", err)
		}
		own, _ := s.backUp()
		s.prune(1)
		s.push()
		if ids := s.wholeBackups(); !slices.Equal(ids, []string{theirs, own}) {
			t.Errorf("after a backup with the same ID was pruned, the bucket has %v", ids)
		}
	})
}

func TestPushRefusesAPrefixWithOtherContents(t *testing.T) {
	inBothSites(t, func(t *testing.T, s *site) {
		_, block := s.backUp()
		s.store.Put(s.dataKey(block), []byte("copied by another tool"))
		_, err := s.tryPush()
		requireError(t, err, "has objects that warren backup push did not upload")
		s.store.Delete(s.dataKey(block))

		s.push()
		s.backUp()
		before, says := s.keys(), "are not encrypted"
		if s.recipients.encrypts() {
			says = "are encrypted to " + s.recipients.names[0]
			s.recipients = Recipients{}
			_, err = s.tryPush()
			requireError(t, err, says)
		}
		s.newKey()
		_, err = s.tryPush()
		requireError(t, err, says)
		if !slices.Equal(s.keys(), before) {
			t.Errorf("a refused push has uploaded: %v", s.keys())
		}
	})
}

func TestDamagedFileIsNotUploadedAndStopsDeletions(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		pruned, _ := s.backUp()
		s.push()
		whole, _ := s.backUp()
		damaged, block := s.backUp()
		s.prune(2)
		file := filepath.Join(s.dir, "data", block.File)
		contents := must.Value(os.ReadFile(file))(t)
		contents[block.Offset]++
		must.Succeed(t, os.WriteFile(file, contents, 0o600))
		r := must.Value(s.tryPush())(t)
		requireError(t, r.Failed[damaged], block.File+" is damaged")
		if ids := s.wholeBackups(); !slices.Equal(ids, []string{pruned, whole}) || r.NotDeleted == nil {
			t.Errorf("the bucket has %v after %+v", ids, r)
		}
	})
}

func TestBackupWithoutItsListStopsDeletions(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		pruned, shared := s.backUp()
		unlisted, _ := s.backUp(shared)
		s.push()
		for _, file := range archive.ManifestFiles(unlisted) {
			must.Succeed(t, os.Remove(filepath.Join(s.dir, file)))
		}
		s.store.Delete("w/" + listObject(unlisted))
		s.backUp()
		s.prune(1)
		r := must.Value(s.tryPush())(t)
		requireError(t, r.NotDeleted, unlisted+" may need their files")
		if !slices.Contains(s.keys(), s.dataKey(shared)) {
			t.Errorf("the data of %s are gone", pruned)
		}
	})
}

// A bucket's rule may expire any object.
func TestPushReplacesMissingObjects(t *testing.T) {
	inBothSites(t, func(t *testing.T, s *site) {
		id, block := s.backUp()
		s.backUp(block)
		s.push()
		keys := s.keys()
		for _, key := range keys {
			s.store.Delete(key)
			if r := s.push(); r.Objects != 1 || !slices.Equal(s.keys(), keys) {
				t.Errorf("without %s, the push has done %+v", key, r)
			}
		}
		s.wholeBackups()

		s.store.Put(s.dataKey(block), []byte("cut"))
		requireError(t, must.Value(s.tryPush())(t).Failed[id], "it has 3 bytes instead of")
		s.store.Delete(s.dataKey(block))
		s.push()
	})
}

func TestPushRefusesAStandbysDirectory(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.backUp()
		must.Succeed(t, os.WriteFile(filepath.Join(s.dir, archive.StandbyFile), nil, 0o600))
		_, err := s.tryPush()
		requireError(t, err, "is a standby's")
	})
}

func TestNewerFileListIsRefused(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.backUp()
		s.store.Put("w/"+listObject("19990101T000000Z"), []byte(`{"format":2}`))
		if _, err := s.tryPush(); !errors.Is(err, archive.ErrFormat) {
			t.Errorf("push: %v", err)
		}
	})
}

// The transfer takes far longer than stallTimeout, and must not be taken for stalled.
func TestPushKeepsToItsRate(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.backUpData(make([]byte, 600_000))
		began := time.Now()
		must.Value(s.pushWith(t.Context(), PushOptions{Meter: backup.Meter{BytesPerSecond: 1000}}))(t)
		if took := time.Since(began); took < 600*time.Second || took > 610*time.Second {
			t.Errorf("600 kB at 1 kB/s took %v", took)
		}
	})
}

func TestOnlyFewObjectsAreInMemory(t *testing.T) {
	inSite(t, func(t *testing.T, _ *site) {
		p := &pushJob{freeBuffers: make(chan []byte, 1)}
		p.freeBuffers <- nil
		_, release := p.takeBuffer(10)
		released := time.Now().Add(time.Second)
		time.AfterFunc(time.Second, release)
		if buffer, _ := p.takeBuffer(100); cap(buffer) < 100 || time.Now().Before(released) {
			t.Errorf("a second buffer of %d bytes was given out beside the first", cap(buffer))
		}
		buffer, release := p.takeBuffer(bufferBytes + 1)
		if cap(buffer) <= bufferBytes || p.oversized.TryLock() {
			t.Errorf("an oversized buffer of %d bytes does not keep others out", cap(buffer))
		}
		release()
	})
}
