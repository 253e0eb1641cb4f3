package simulation

import (
	"bytes"
	"slices"
	"strings"
	"sync"
)

// flushLog finds out which disks have written and synced a message. It searches the bytes that the nodes write for
// the names of messages, so it does not depend on anything that the nodes report. A name has the form "prefix/number".
type flushLog struct {
	mu      sync.Mutex
	watched map[string][]*watchedMessage // by the number in the name
	files   map[diskFile]*unsyncedFile
}

// watchedMessage is a message for which the log searches.
type watchedMessage struct {
	prefix string
	disks  []*Disk // those that have synced the message
}

type diskFile struct {
	disk *Disk
	path string
}

// unsyncedFile describes the writes to a file since its last sync.
type unsyncedFile struct {
	messages []*watchedMessage
	// tail has the last bytes of the last write, which ended at the offset end. A name may continue in the next write.
	tail []byte
	end  int64
}

// longestName bounds the length of a message's name, in bytes.
const longestName = 32

func newFlushLog() *flushLog {
	return &flushLog{watched: map[string][]*watchedMessage{}, files: map[diskFile]*unsyncedFile{}}
}

// watch begins the search for a message. The caller has not published the message yet.
func (l *flushLog) watch(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	prefix, number, _ := strings.Cut(name, "/")
	l.watched[number] = append(l.watched[number], &watchedMessage{prefix: prefix})
}

// take ends the search for a message, and returns the disks that have synced it.
func (l *flushLog) take(name string) []*Disk {
	l.mu.Lock()
	defer l.mu.Unlock()
	prefix, number, _ := strings.Cut(name, "/")
	i := slices.IndexFunc(l.watched[number], func(m *watchedMessage) bool { return m.prefix == prefix })
	if i < 0 {
		return nil
	}
	disks := slices.Clone(l.watched[number][i].disks)
	l.watched[number] = slices.Delete(l.watched[number], i, i+1)
	if len(l.watched[number]) == 0 {
		delete(l.watched, number)
	}
	return disks
}

// written searches one write for the watched messages. A nil log does nothing.
func (l *flushLog) written(to diskFile, offset int64, data []byte) {
	if l == nil || !strings.HasPrefix(to.path, storeDir) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.files[to]
	if f == nil {
		f = &unsyncedFile{}
		l.files[to] = f
	}
	if offset == f.end {
		l.search(f, append(f.tail, data[:min(len(data), longestName)]...))
	}
	l.search(f, data)
	f.tail, f.end = bytes.Clone(data[max(0, len(data)-longestName):]), offset+int64(len(data))
}

// search adds the watched messages whose names occur in data to the file's unsynced messages. In a message's body, a
// space or a semicolon follows the name.
func (l *flushLog) search(f *unsyncedFile, data []byte) {
	for from := 0; ; {
		slash := bytes.IndexByte(data[from:], '/')
		if slash < 0 {
			return
		}
		slash += from
		from = slash + 1
		for from < len(data) && data[from] >= '0' && data[from] <= '9' {
			from++
		}
		if from == len(data) || data[from] != ' ' && data[from] != ';' {
			continue
		}
		for _, m := range l.watched[string(data[slash+1:from])] {
			if bytes.HasSuffix(data[:slash], []byte(m.prefix)) && !slices.Contains(f.messages, m) {
				f.messages = append(f.messages, m)
			}
		}
	}
}

// synced notes that all writes to a file are durable. A nil log does nothing.
func (l *flushLog) synced(file diskFile) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.files[file]
	if f == nil {
		return
	}
	for _, m := range f.messages {
		if !slices.Contains(m.disks, file.disk) {
			m.disks = append(m.disks, file.disk)
		}
	}
	f.messages = nil
}
