package archive

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
)

// This file gives out and takes in whole files, for copying backups to and from another place. Files are named by their paths below the
// directory, such as data/ID-000001.messages.

// ErrOtherOrigin means that two different files have the same name, because backups in two directories began in the same second.
var ErrOtherOrigin = errors.New("belongs to a backup from another directory")

// Manifest is a backup with the exact text of its manifest files.
type Manifest struct {
	*Backup
	Text []byte
}

// ManifestFiles returns the paths of a backup's two identical manifest files.
func ManifestFiles(id string) []string { return manifestFiles(id) }

// IsDataPath reports whether a path is that of a data file.
func IsDataPath(file string) bool {
	dir, name := path.Split(file)
	return dir == dataDir+"/" && isDataFile(name)
}

// ParseManifest checks and decodes the text of one of the ManifestFiles of the backup id. Errors: *DamageError, ErrFormat.
func ParseManifest(id, file string, text []byte) (Manifest, error) {
	b, err := parseManifest(id, file, text)
	return Manifest{b, text}, err
}

// Sum is the SHA-256 sum of the manifest's text.
func (m Manifest) Sum() string { return checksum(m.Text) }

// BlocksByFile returns the backup's blocks by the paths of their data files.
func (m Manifest) BlocksByFile() map[string][]Block {
	blocks := map[string][]Block{}
	for i := range m.Queues {
		for _, block := range m.Queues[i].Blocks {
			file := path.Join(dataDir, block.File)
			blocks[file] = append(blocks[file], block)
		}
	}
	return blocks
}

// ReadManifest returns the first intact one of a backup's manifest files. Errors: *DamageError, ErrFormat.
func (d *Dir) ReadManifest(id string) (m Manifest, err error) {
	for _, file := range manifestFiles(id) {
		if m, err = d.readManifestFile(id, file); err == nil {
			break
		}
	}
	return m, err
}

func (d *Dir) readManifestFile(id, file string) (Manifest, error) {
	text, err := os.ReadFile(d.join(file))
	if err != nil {
		return Manifest{}, &DamageError{file, err}
	}
	return ParseManifest(id, file, text)
}

// AddManifest finishes a backup whose data files AddData has stored. The directory must be open for writing.
func (d *Dir) AddManifest(m Manifest) error { return d.writeManifests(m.ID, m.Text) }

// Fingerprint tells two data files of the same name apart. The index, whose checksum it has, holds the checksums of all blocks.
type Fingerprint struct {
	Size     int64  `json:"size"`
	IndexCRC uint32 `json:"index_crc32c"`
}

// Fingerprint reads the fingerprint of a data file, and checks all of the file but its blocks. Error: *DamageError.
func (d *Dir) Fingerprint(file string) (Fingerprint, error) {
	f, err := os.Open(d.join(file))
	if err != nil {
		return Fingerprint{}, &DamageError{file, err}
	}
	defer f.Close()
	var crc [4]byte
	_, err = readIndex(f)
	var at int64
	if err == nil {
		at, err = f.Seek(-int64(len(crc)), io.SeekEnd)
	}
	if err == nil {
		_, err = io.ReadFull(f, crc[:])
	}
	if err != nil {
		return Fingerprint{}, &DamageError{file, err}
	}
	return Fingerprint{at + int64(len(crc)), binary.BigEndian.Uint32(crc[:])}, nil
}

// OpenData opens a data file, after it has read all of the file and found it intact and with the given blocks. Error: *DamageError.
func (d *Dir) OpenData(file string, blocks []Block) (*os.File, error) {
	f, err := os.Open(d.join(file))
	if err != nil {
		return nil, &DamageError{file, err}
	}
	if err := checkData(f, blocks); err != nil {
		_ = f.Close() // the file was only read
		d.forceRecheck(path.Base(file))
		return nil, &DamageError{file, err}
	}
	return f, nil
}

// HasData reports whether the directory has an intact data file with the given blocks. Error: ErrOtherOrigin if it has another intact
// file of that name.
func (d *Dir) HasData(file string, blocks []Block) (bool, error) {
	f, err := d.OpenData(file, blocks)
	switch {
	case err == nil:
		return true, f.Close()
	case errors.Is(err, errOtherFile):
		return false, fmt.Errorf("%s %w", d.join(file), ErrOtherOrigin)
	}
	return false, nil
}

// checkData reads a data file, checks all its checksums, and checks that its index has the wanted blocks.
func checkData(f *os.File, wanted []Block) error {
	index, err := readIndex(f)
	if err != nil {
		return err
	}
	var buffer []byte
	has := map[extent]bool{}
	for _, b := range index.Blocks {
		if buffer, err = readBlock(f, b.Block, buffer); err != nil {
			return err
		}
		has[extent{b.Offset, b.Size, b.CRC}] = true
	}
	if slices.ContainsFunc(wanted, func(b Block) bool { return !has[extent{b.Offset, b.Size, b.CRC}] }) {
		return errOtherFile
	}
	return nil
}

// AddData stores what fill writes as a data file, which must have the given blocks. The directory must be open for writing.
//
// If the contents are damaged, which fill may report too, the error is a *DamageError. Such contents replace no existing file, but are
// kept in the place of a missing one, because a restore can use their intact blocks.
func (d *Dir) AddData(file string, blocks []Block, fill func(io.Writer) error) error {
	f, err := os.CreateTemp(d.join(tempDir), "file")
	if err != nil {
		return err
	}
	if err = fill(f); err == nil {
		if damage := checkData(f, blocks); damage != nil {
			err = &DamageError{file, damage}
		}
	}
	if err == nil {
		return d.syncAndRename(f, file)
	}
	_, existing := os.Lstat(d.join(file))
	written, _ := f.Seek(0, io.SeekCurrent)
	if errors.As(err, new(*DamageError)) && errors.Is(existing, fs.ErrNotExist) && written > 0 {
		return errors.Join(err, d.syncAndRename(f, file))
	}
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}
