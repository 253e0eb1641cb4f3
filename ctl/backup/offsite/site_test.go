package offsite

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/offsite/offsitetest"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/must"
)

const (
	prefixURL = "s3://" + offsitetest.Bucket + "/w"
	password  = "the-shovels-password"
	body      = "a-customers-order"
)

// site is a directory of backups and a store. The store's network is in memory, and time is virtual.
type site struct {
	t          *testing.T
	dir        string
	store      *offsitetest.Store
	settings   Settings
	recipients Recipients
	identities Identities
}

func inSite(t *testing.T, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, dir: t.TempDir()}
		s.newStore()
		test(t, s)
	})
}

// inBothSites runs a test without and with encryption.
func inBothSites(t *testing.T, test func(*testing.T, *site)) {
	t.Run("clear", func(t *testing.T) { inSite(t, test) })
	t.Run("encrypted", func(t *testing.T) {
		inSite(t, func(t *testing.T, s *site) {
			s.newKey()
			test(t, s)
		})
	})
}

func environment(pairs ...string) func(string) string {
	variables := map[string]string{"AWS_ENDPOINT_URL": "http://store.test", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
	for pair := range slices.Chunk(pairs, 2) {
		variables[pair[0]] = pair[1]
	}
	return func(name string) string { return variables[name] }
}

func (s *site) newStore() {
	s.store = offsitetest.New(s.t)
	network := httptest.NewTestServer(s.t, s.store).Client().Transport.(*http.Transport)
	s.settings = Settings{Getenv: environment(), Dial: network.DialContext}
}

func (s *site) newKey() {
	key := classicKey(s.t)
	s.recipients, s.identities = must.Value(ReadRecipients(key.Recipient().String()))(s.t), Identities{key}
}

// backUp adds a backup that has a new data file and the given blocks of earlier backups. It returns its ID and its new block.
func (s *site) backUp(earlier ...archive.Block) (string, archive.Block) {
	return s.backUpData([]byte(body+s.dir), earlier...)
}

func (s *site) backUpData(data []byte, earlier ...archive.Block) (string, archive.Block) {
	dir := must.Value(archive.OpenForWriting(s.dir, true))(s.t)
	defer dir.Close()
	id := must.Value(dir.NewID(time.Now()))(s.t)
	w := dir.NewWriter(id, "cluster")
	block := must.Value(w.Add(1, "term", snapshot.Block{Positions: snapshot.Between(1, 3), Data: data}))(s.t)
	must.Value(w.Close())(s.t)
	must.Succeed(s.t, dir.Commit(&archive.Backup{
		ID: id, Definitions: []byte(`{"src-uri":"amqp://user:` + password + `@host"}`),
		Queues: []archive.Queue{{Name: archive.Name{VHost: "/", Name: "orders"}, Blocks: append(earlier, block)}},
	}))
	return id, block
}

func (s *site) prune(keep int) {
	dir := must.Value(archive.OpenForWriting(s.dir, false))(s.t)
	defer dir.Close()
	must.Value(dir.Prune(keep))(s.t)
}

func (s *site) pushWith(ctx context.Context, o PushOptions) (*PushResult, error) {
	dir := must.Value(archive.Open(s.dir))(s.t)
	defer dir.Close()
	bucket := must.Value(Open(prefixURL, s.settings))(s.t)
	defer bucket.Close()
	o.Recipients = s.recipients
	return Push(ctx, dir, bucket, o)
}

func (s *site) tryPush() (*PushResult, error) { return s.pushWith(s.t.Context(), PushOptions{}) }

// push is a push that has nothing to complain of.
func (s *site) push() *PushResult {
	s.t.Helper()
	r, err := s.tryPush()
	if err != nil || len(r.Failed) > 0 || r.NotDeleted != nil {
		s.t.Fatalf("push: %+v, %v", r, err)
	}
	return r
}

func (s *site) inventory() *Inventory {
	bucket := must.Value(Open(prefixURL, s.settings))(s.t)
	s.t.Cleanup(bucket.Close)
	return must.Value(bucket.Inventory(s.t.Context()))(s.t)
}

func (s *site) pull(ctx context.Context, in *Inventory, to, id string) (*PullResult, error) {
	dir := must.Value(archive.OpenForWriting(to, true))(s.t)
	defer dir.Close()
	return Pull(ctx, in, dir, PullOptions{ID: id, Identities: s.identities})
}

// wholeBackups checks that all backups in the store are whole, and returns their IDs.
func (s *site) wholeBackups() []string {
	s.t.Helper()
	in := s.inventory()
	if found, err := Verify(s.t.Context(), in, nil); !errors.Is(err, ErrNoBackup) && (err != nil || len(found.Damaged) > 0) {
		s.t.Fatalf("verify: %+v, %v", found, err)
	}
	return in.IDs
}

func (s *site) keys() []string { return slices.Sorted(maps.Keys(s.store.Objects())) }

func (s *site) dataKey(b archive.Block) string { return "w/" + s.recipients.object("data/"+b.File) }

// files returns the contents of a directory's manifests and data files. No other user may have access to them.
func files(t *testing.T, dir string) map[string][]byte {
	all := map[string][]byte{}
	for _, sub := range []string{"backups", "data", "tmp"} {
		must.Succeed(t, filepath.Walk(filepath.Join(dir, sub), func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Mode().Perm()&0o077 != 0 {
				t.Errorf("%s has the mode %v", path, info.Mode())
			}
			if err == nil && !info.IsDir() {
				all[strings.TrimPrefix(path, dir)], err = os.ReadFile(path)
			}
			return err
		}))
	}
	return all
}

func (s *site) requireSameFiles(other string) {
	s.t.Helper()
	if got, want := files(s.t, other), files(s.t, s.dir); !maps.EqualFunc(got, want, bytes.Equal) {
		s.t.Fatalf("the files %v differ from the originals %v", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
}

func requireError(t *testing.T, err error, says string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), says) {
		t.Errorf("the error is %v, want one with %q", err, says)
	}
}
