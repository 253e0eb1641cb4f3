package spool

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
)

// oneFile is a real disk with room for a file of this name.
type oneFile string

func (oneFile) HasRoom(int64) bool         { return true }
func (name oneFile) Create() (File, error) { return vfs.OS{}.Create(string(name)) }

func TestExtentsThatStayKeepOnlyTheirOwnSpace(t *testing.T) {
	for _, largest := range []int{3000, 4 * PieceSize} {
		name, rng := filepath.Join(t.TempDir(), "spool"), rand.New(rand.NewPCG(1, 2))
		s := New(oneFile(name))
		var all []Extent
		for range 2 {
			for s.Bytes() < 2<<20 {
				all = append(all, put(t, s, noise()[:rng.IntN(largest)]))
			}
			rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			for _, e := range all[3:] {
				s.Free(e)
			}
			all = all[:3]
		}
		var stat unix.Stat_t
		if err := unix.Stat(name, &stat); err != nil || stat.Blocks*512 > s.Bytes()+8*PieceSize {
			t.Errorf("%d bytes take %d on the disk: %v", s.Bytes(), stat.Blocks*512, err)
		}
		for _, e := range all {
			if got, err := e.Read(0, make([]byte, 4*PieceSize)); err != nil || !bytes.Equal(got, noise()[:e.Size()]) {
				t.Errorf("an extent has other bytes, or %v", err)
			}
			s.Free(e)
		}
	}
}
