package removed

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"path"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// logFrames frames the records of all logs. A log is read only from known offsets, so it needs no secret key.
var logFrames = record.KeyedFrames(0, record.Key{})

// extent is the place of a record in a file. The zero value stands for no record.
type extent struct {
	Off  int64 `msgpack:"o"`
	Size int64 `msgpack:"s"`
}

func (e extent) end() int64 { return e.Off + e.Size }

// recordLog is a file of checksummed records that grows at its end. The file is created by the first write.
type recordLog struct {
	fs    vfs.FS
	path  string
	size  int64 // the end of the last whole record
	named bool  // the file's name is known to be durable
}

// encode appends a record to a batch that will be written at the log's end, and returns the record's place.
func (l *recordLog) encode(batch []byte, value any) ([]byte, extent) {
	payload, _ := msgpack.Marshal(value) // the types of this package can always be encoded
	off := l.size + int64(len(batch))
	batch = logFrames.Append(batch, off, payload, nil)
	return batch, extent{off, l.size + int64(len(batch)) - off}
}

// write makes a batch durable, and cuts off whatever stood behind the last whole record.
func (l *recordLog) write(batch []byte) error {
	f, _, err := openOrCreate(l.fs, l.path)
	if err != nil {
		return err
	}
	end := l.size + int64(len(batch))
	if _, err = f.WriteAt(batch, l.size); err == nil {
		err = errors.Join(f.Truncate(end), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err == nil && !l.named {
		err = l.fs.SyncDir(path.Dir(l.path))
	}
	if err == nil {
		l.size, l.named = end, true
	}
	return err
}

// replace makes one record the log's whole content, atomically.
func (l *recordLog) replace(value any) error {
	content, _ := (&recordLog{}).encode(nil, value)
	err := vfs.ReplaceFile(l.fs, l.path, content)
	if err == nil {
		l.size = int64(len(content))
	}
	return err
}

func openOrCreate(fsys vfs.FS, name string) (f vfs.File, created bool, err error) {
	if f, err = fsys.Open(name); errors.Is(err, fs.ErrNotExist) {
		f, err = fsys.Create(name)
		return f, true, err
	}
	return f, false, err
}

// readLog visits the records of a log up to the first that is not whole. intact is false if that has left bytes unread. A missing file is
// an empty log.
func readLog[T any](l *recordLog, visit func(value *T, at extent)) (intact bool, _ error) {
	content, err := vfs.ReadFile(l.fs, l.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	for l.size = 0; l.size+int64(logFrames.FrameSize()) < int64(len(content)); {
		at := extent{l.size, int64(logFrames.FrameSize()) + int64(binary.LittleEndian.Uint32(content[l.size:]))}
		value := new(T)
		if at.end() > int64(len(content)) || decodeRecord(content[at.Off:at.end()], at, value) != nil {
			break
		}
		visit(value, at)
		l.size = at.end()
	}
	return l.size == int64(len(content)), nil
}

func decodeRecord(b []byte, at extent, value any) error {
	payload, err := logFrames.Payload(b, at.Off)
	if err != nil {
		return err
	}
	return msgpack.Unmarshal(payload, value)
}
