package archive

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/mirror/snapshot"
)

// This file writes and reads a backup's data files. A data file consists of a header line, blocks of messages, an index in JSON, and a
// footer.

const (
	dataSuffix = ".messages"
	dataHeader = "warren messages backup %d\n"
	// footerBytes is the size of a data file's footer, which holds the index's length and checksum.
	footerBytes = 8

	// A data file ends at fileBytes or after fileTime. That is the most work that a killed backup loses.
	fileBytes = 64 << 20
	fileTime  = 10 * time.Second
	// writebackBytes is how much is handed to the disk at a time.
	writebackBytes = 1 << 20
	// maxSyncingFiles is how many finished files may wait for the disk while the next is written.
	maxSyncingFiles = 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Index is stored at the end of a data file and lists its blocks, so that an interrupted backup, which has no manifest, can resume from its
// files.
type Index struct {
	Cluster string         `json:"cluster_id"`
	Blocks  []IndexedBlock `json:"blocks"`
}

// IndexedBlock is a block in an Index.
type IndexedBlock struct {
	Queue uint64 `json:"queue"`
	Term  string `json:"term,omitempty"` // the term of the queue's master; see admin.BackupQueue
	Block
}

// Writer stores the blocks of one backup. Add may be called from any goroutine.
type Writer struct {
	dir             *Dir
	id              string
	cluster         string
	backgroundSyncs errgroup.Group
	// finishedStates maps the name of each finished file to its fileState (size, inode and ctime), unless another program was seen to
	// change the file.
	finishedStates sync.Map

	mu      sync.Mutex
	files   int      // how many files were begun
	file    *os.File // nil: none is open
	name    string
	began   time.Time
	size    int64
	watch   watch // notices if another program writes to the open file
	blocks  []IndexedBlock
	written int64 // bytes in all files
	err     error
}

// NewWriter makes the writer of a backup of a cluster. The directory must be open for writing.
func (d *Dir) NewWriter(id, cluster string) *Writer {
	w := &Writer{dir: d, id: id, cluster: cluster}
	w.backgroundSyncs.SetLimit(maxSyncingFiles)
	return w
}

// Add stores a block that is not empty. It is on disk when Close has returned.
func (w *Writer) Add(queue uint64, term string, b snapshot.Block) (Block, error) {
	stored := Block{Size: len(b.Data), CRC: crc32.Checksum(b.Data, castagnoli), Epoch: b.Epoch, Positions: b.Positions}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file == nil && w.err == nil {
		w.open()
	}
	stored.Offset = w.size
	w.write(b.Data)
	if w.err != nil {
		return Block{}, fmt.Errorf("write to %s: %w", w.dir.path, w.err)
	}
	w.blocks = append(w.blocks, IndexedBlock{queue, term, stored})
	stored.File = w.name
	if w.size >= fileBytes || time.Since(w.began) >= fileTime {
		w.finishFile()
	}
	return stored, nil
}

// open begins the next data file in the temporary directory. A failure is kept in w.err. The caller holds mu.
func (w *Writer) open() {
	w.files++
	w.name, w.began, w.size, w.blocks = fmt.Sprintf("%s-%06d%s", w.id, w.files, dataSuffix), time.Now(), 0, nil
	w.file, w.err = os.OpenFile(w.dir.join(tempDir, w.name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	w.watch = watch{}
	w.write(fmt.Appendf(nil, dataHeader, Format))
}

// write appends to the open file, and waits for the disk after each writebackBytes. A large backlog of unwritten pages
// would delay the confirms of a node on the same disk. A failure is kept in w.err. The caller holds mu.
func (w *Writer) write(b []byte) {
	for len(b) > 0 && w.err == nil {
		n := min(int64(len(b)), writebackBytes-w.size%writebackBytes)
		w.watch.compare(w.file.Stat())
		_, w.err = w.file.Write(b[:n])
		w.watch.note(w.file.Stat())
		b, w.size, w.written = b[n:], w.size+n, w.written+n
		if w.err == nil && w.size%writebackBytes == 0 {
			w.err = writeBack(w.file, w.size-writebackBytes, writebackBytes)
		}
	}
}

// finishFile ends the open file with its index, and then syncs it and renames it into place in the background.
func (w *Writer) finishFile() {
	index, err := json.Marshal(Index{Cluster: w.cluster, Blocks: w.blocks})
	if w.err == nil {
		w.err = err
	}
	size, sum := uint32(len(index)), crc32.Checksum(index, castagnoli)
	w.write(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(index, size), sum))
	file, name, watch := w.file, w.name, w.watch
	w.file = nil
	if w.err != nil {
		w.err = errors.Join(w.err, file.Close(), os.Remove(file.Name()))
		return
	}
	w.backgroundSyncs.Go(func() error {
		err := w.dir.syncAndRename(file, path.Join(dataDir, name))
		now, unknown := fileStateOf(w.dir.join(dataDir, name))
		watch.compare(os.Stat(w.dir.join(dataDir, name)))
		if unknown == nil && !watch.changed {
			w.finishedStates.Store(name, now)
		}
		return err
	})
}

// Close waits until all blocks are on disk, and returns how many bytes were written.
func (w *Writer) Close() (written int64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file != nil {
		w.finishFile()
	}
	if err := errors.Join(w.err, w.backgroundSyncs.Wait()); err != nil {
		return 0, fmt.Errorf("write to %s: %w", w.dir.path, err)
	}
	return w.written, nil
}

// Read returns the records of a block, in buffer if they fit. Error: *DamageError.
func (d *Dir) Read(b Block, buffer []byte) ([]byte, error) {
	f, err := os.Open(d.join(dataDir, b.File))
	if err == nil {
		defer f.Close()
		buffer, err = readBlock(f, b, buffer)
	}
	if err != nil {
		d.forceRecheck(b.File) // makes the next backup read the damaged file
		return nil, &DamageError{path.Join(dataDir, b.File), err}
	}
	return buffer, nil
}

// readBlock reads a block of an open data file, in buffer if it fits, and checks its checksum.
func readBlock(f *os.File, b Block, buffer []byte) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if b.Offset > info.Size()-int64(b.Size) { // check first, so that a wrong size allocates no memory
		return nil, errCutShort
	}
	buffer = slices.Grow(buffer[:0], b.Size)[:b.Size]
	if _, err := f.ReadAt(buffer, b.Offset); errors.Is(err, io.EOF) {
		return nil, errCutShort
	} else if err != nil {
		return nil, err
	}
	if crc32.Checksum(buffer, castagnoli) != b.CRC {
		return nil, fmt.Errorf("block at byte %d: %w", b.Offset, errChecksum)
	}
	return buffer, nil
}

// DataFiles returns the sizes of the data files, by name.
func (d *Dir) DataFiles() (map[string]int64, error) {
	names, err := d.names(dataDir)
	sizes := map[string]int64{}
	for _, name := range names {
		if info, err := os.Stat(d.join(dataDir, name)); err == nil && isDataFile(name) {
			sizes[name] = info.Size()
		}
	}
	return sizes, err
}

// UnfinishedFiles lists the data files of interrupted backups that began after the newest finished one.
func (d *Dir) UnfinishedFiles() (files []string, _ error) {
	ids, err := d.IDs()
	if err != nil {
		return nil, err
	}
	names, err := d.names(dataDir)
	for _, name := range names {
		if id, _ := idOf(name); isDataFile(name) && (len(ids) == 0 || id > ids[len(ids)-1]) {
			files = append(files, name)
		}
	}
	return files, err
}

// ReadIndex returns the index of a data file, after it has checked all of the file but its blocks. Error: *DamageError.
func (d *Dir) ReadIndex(name string) (index Index, err error) {
	f, err := os.Open(d.join(dataDir, name))
	if err == nil {
		defer f.Close()
		index, err = readIndex(f)
	}
	if err != nil {
		d.forceRecheck(name)
		return Index{}, &DamageError{path.Join(dataDir, name), err}
	}
	for i := range index.Blocks {
		index.Blocks[i].File = name
	}
	return index, nil
}

// readIndex checks a data file's header, and reads the index whose length and checksum are in the file's last bytes.
func readIndex(f *os.File) (index Index, _ error) {
	info, err := f.Stat()
	if err != nil {
		return index, err
	}
	want := fmt.Sprintf(dataHeader, Format)
	header, footer := make([]byte, len(want)), make([]byte, footerBytes)
	if _, err := f.ReadAt(header, 0); err != nil || string(header) != want {
		return index, errors.New("it does not begin as a data file of a known format does")
	}
	if _, err := f.ReadAt(footer, info.Size()-footerBytes); err != nil {
		return index, err
	}
	at := Block{Size: int(binary.BigEndian.Uint32(footer)), CRC: binary.BigEndian.Uint32(footer[4:])}
	at.Offset = info.Size() - footerBytes - int64(at.Size)
	if at.Offset < int64(len(header)) {
		return index, errors.New("it does not end with an index")
	}
	text, err := readBlock(f, at, nil)
	if err == nil {
		err = json.Unmarshal(text, &index)
	}
	if err == nil && slices.ContainsFunc(index.Blocks, func(s IndexedBlock) bool { return !s.plausible() }) {
		err = errors.New("its index is malformed")
	}
	return index, err
}
