package historystore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/vmihailenco/msgpack/v5"

	"warren/ctl/admin/history"
	"warren/ctl/admin/series"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/host/datadir"
)

// format is the version of the history files. A file consists of this byte, the content in msgpack, and the CRC-32 of both.
const format = 1

// The names of the two history files. The events about lost messages are in both. The file with only those events is small, so it can be
// written as soon as a loss happens.
const (
	wholeFile  = "past"
	lossesFile = "losses"
)

type content struct {
	Events []history.Event `msgpack:"events"`
	Parts  []storedPart    `msgpack:"parts"`
}

// storedPart holds the samples of one run of one node, in the form in which nodes exchange them: Offer describes the part, and News has its
// samples. A run lasts from a start of the node to its stop.
type storedPart struct {
	Offer series.Offer       `msgpack:"offer"`
	News  []series.LogUpdate `msgpack:"news"`
}

// ErrUnreadable says that a file is damaged, or was written by a later version. Only the history is lost with it.
var ErrUnreadable = errors.New("the file is damaged, or has a format that this version does not know")

func fileIn(dataDir, name string) string { return filepath.Join(dataDir, datadir.History, name) }

// Open creates the history's directory if needed, and loads the events and samples that Save and SaveLosses have stored there.
func (p *Store) Open(files vfs.FS, dataDir string) error {
	if err := files.MkdirAll(filepath.Join(dataDir, datadir.History)); err != nil {
		return fmt.Errorf("create the directory of the history: %w", err)
	}
	whole, losses := p.read(files, fileIn(dataDir, wholeFile)), p.read(files, fileIn(dataDir, lossesFile))
	for _, err := range []error{whole, losses} {
		if err != nil && !errors.Is(err, ErrUnreadable) { // another attempt may succeed
			return err
		}
	}
	return errors.Join(whole, losses)
}

// read adds the content of a history file to p. A missing file is no error.
func (p *Store) read(files vfs.FS, path string) error {
	b, err := vfs.ReadFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = p.decode(b)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// decode checks a file's version and checksum, and adds its events and samples to p.
func (p *Store) decode(b []byte) error {
	end := len(b) - crc32.Size
	var c content
	if end < 1 || b[0] != format || crc32.ChecksumIEEE(b[:end]) != binary.BigEndian.Uint32(b[end:]) ||
		msgpack.Unmarshal(b[1:end], &c) != nil {
		return ErrUnreadable
	}
	p.Events.Add(c.Events...)
	for _, part := range c.Parts {
		if p.Series.TakePage(part.Offer.Part, part.News) != nil {
			return ErrUnreadable
		}
		p.Series.Take(part.Offer)
	}
	return nil
}

// Save stores all events and samples. It fails with fs.ErrNotExist if the data directory was emptied since Open, because the history then
// belongs to a cluster that the node has left.
func (p *Store) Save(files vfs.FS, dataDir string) error {
	c := content{Events: p.Events.EventsAfter(history.Cursor{}, math.MaxInt).Events}
	for _, o := range p.Series.Offers(nil) {
		if news, kept := p.Series.Page(series.PageQuery{PartCursor: o.PartCursor, Pages: 1}); kept {
			c.Parts = append(c.Parts, storedPart{o, news})
		}
	}
	return c.write(files, fileIn(dataDir, wholeFile))
}

// SaveLosses stores only the events that report lost messages. It fails as Save does.
func (p *Store) SaveLosses(files vfs.FS, dataDir string) error {
	losses := p.Events.Read(history.Query{Kinds: []history.Kind{history.Loss}, Everywhere: true, Limit: MaxEvents})
	return content{Events: losses}.write(files, fileIn(dataDir, lossesFile))
}

func (c content) write(files vfs.FS, path string) error {
	encoded, err := msgpack.Marshal(c)
	if err != nil {
		return fmt.Errorf("encode the history: %w", err)
	}
	b := append([]byte{format}, encoded...)
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	if err := vfs.ReplaceFile(files, path, b); err != nil {
		return fmt.Errorf("store the history: %w", err)
	}
	return nil
}
