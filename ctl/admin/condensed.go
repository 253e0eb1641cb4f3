package admin

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/sha256"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/link"
)

// A standby sends the same requests to its primary every few seconds, and gets nearly the same answers. To save bandwidth, such an answer
// is condensed: its rows are grouped into chunks, and only the chunks that were not in the previous answer are sent. The standby sends the
// checksums of the chunks that it has, so the node keeps no state.

const (
	// chunkRows is how many rows a chunk has on average. A row's content decides whether it ends a chunk, so that a new row changes only
	// one chunk.
	chunkRows  = 128
	chunkBytes = 256 << 10 // a chunk also ends beyond this size
	sumBytes   = 16        // the length of a chunk's checksum
)

// CondensedRequest wraps a request whose answer is to be condensed.
type CondensedRequest struct {
	Request string `msgpack:"r"`
	Args    []byte `msgpack:"a"` // deflated
	// Have holds the concatenated checksums of the previous answer's chunks, and Index that answer's Chunk.Index.
	Have  []byte `msgpack:"h"`
	Index uint64 `msgpack:"i"`
}

// Chunk is a group of rows of a condensed answer. The first chunk is a header, with only Index and Same.
type Chunk struct {
	// Index is the index of the metadata, if the answer depends on nothing else. Same means that the index has not changed, and no chunk
	// follows.
	Index uint64 `msgpack:"i,omitempty"`
	Same  bool   `msgpack:"e,omitempty"`
	Sum   []byte `msgpack:"s,omitempty"`
	Rows  []byte `msgpack:"r,omitempty"` // deflated; empty if the client has these rows already
}

// IsCondensable reports whether BackupCondensed takes a request, and whether the answer depends on the metadata alone.
func IsCondensable(request string) (ok, ofMetadata bool) {
	switch request {
	case string(BackupQueues), string(BackupObjects), string(ExportDefinitions):
		return true, true
	case string(BackupSurvey), string(BackupMark):
		return true, false
	}
	return false, false
}

var deflaters = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.DefaultCompression) // the level is valid
	return w
}}

func deflate(plain []byte) []byte {
	var out bytes.Buffer
	w := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(w)
	w.Reset(&out)
	_, _ = w.Write(plain) // writing to a buffer cannot fail
	_ = w.Close()
	return out.Bytes()
}

func inflate(packed []byte) ([]byte, error) {
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(packed)), MaxAnswer+1))
	if len(plain) > MaxAnswer {
		return nil, errTooLarge
	}
	return plain, err
}

// AnswerCondensed runs the wrapped request on a node, and sends the answer in chunks. index is the index of the metadata, read before the
// call, or 0 if the answer depends on more than the metadata.
func AnswerCondensed(ctx context.Context, node Node, r CondensedRequest, index uint64, send func(Chunk) error) error {
	args, err := inflate(r.Args)
	if ok, _ := IsCondensable(r.Request); !ok || err != nil {
		return Errorf(CodeBadRequest, "the request %q cannot be condensed, or is malformed", r.Request)
	}
	first := Chunk{Index: index, Same: index != 0 && index == r.Index}
	if err := send(first); err != nil || first.Same {
		return err
	}
	have := map[string]bool{}
	for sum := range slices.Chunk(r.Have, sumBytes) {
		have[string(sum)] = true
	}
	var rows []byte
	flush := func() error {
		sum := sha256.Sum256(rows)
		c := Chunk{Sum: sum[:sumBytes]}
		if !have[string(c.Sum)] {
			c.Rows = deflate(rows)
		}
		rows = rows[:0]
		return send(c)
	}
	err = node.Call(ctx, r.Request, msgpack.RawMessage(args), func(v any) error {
		row, err := link.Marshal(v)
		rows = append(rows, row...)
		if err == nil && (crc32.ChecksumIEEE(row)%chunkRows == 0 || len(rows) > chunkBytes) {
			return flush()
		}
		return err
	})
	if err != nil || len(rows) == 0 {
		return err
	}
	return flush()
}

// CondensedCache is the client's cache of one cluster's condensed answers. The zero value is ready for use by any goroutine.
type CondensedCache struct {
	mu                sync.Mutex
	currentCache, old map[string]condensed // the answers since the last EvictUnused, and those of the period before
}

// condensed is a cached answer. It is never changed.
type condensed struct {
	index uint64
	sums  []byte
	rows  map[string][]byte // by sum
}

var errUnknownChunk = errors.New("the node has left out a part of its answer that is not known here")

// EvictUnused forgets the answers that were not renewed since the last call.
func (c *CondensedCache) EvictUnused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.old, c.currentCache = c.currentCache, nil
}

// Call is Node.Call for a request that IsCondensable accepts. topic separates the cached answers to one request: those with the same topic
// are expected to be alike.
func (c *CondensedCache) Call(ctx context.Context, node Node, topic, request string, args any, row func(any) error) error {
	c.mu.Lock()
	last, ok := c.currentCache[request+topic]
	if !ok {
		last = c.old[request+topic]
	}
	c.mu.Unlock()
	now, err := last.renew(ctx, node, request, args)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if c.currentCache == nil {
		c.currentCache = map[string]condensed{}
	}
	c.currentCache[request+topic] = now
	c.mu.Unlock()
	return now.replay(row)
}

// renew sends the request, and builds the new answer from the chunks received and those of last.
func (last condensed) renew(ctx context.Context, node Node, request string, args any) (condensed, error) {
	body, err := link.Marshal(args)
	if err != nil {
		return last, err
	}
	chunks, err := BackupCondensed.All(ctx, node, CondensedRequest{Request: request, Args: deflate(body), Have: last.sums, Index: last.index})
	switch {
	case err == nil && len(chunks) == 0:
		return last, errUnknownChunk
	case err != nil || chunks[0].Same:
		return last, err
	}
	now := condensed{index: chunks[0].Index, rows: map[string][]byte{}}
	for _, c := range chunks[1:] {
		rows, known := last.rows[string(c.Sum)]
		if !known {
			if rows, err = inflate(c.Rows); err != nil || len(c.Sum) != sumBytes {
				return last, errUnknownChunk
			}
		}
		now.sums, now.rows[string(c.Sum)] = append(now.sums, c.Sum...), rows
	}
	return now, nil
}

// replay calls row for each row of the answer.
func (last condensed) replay(row func(any) error) error {
	for sum := range slices.Chunk(last.sums, sumBytes) {
		rows := bytes.NewReader(last.rows[string(sum)])
		for d := msgpack.NewDecoder(rows); rows.Len() > 0; {
			raw, err := d.DecodeRaw()
			if err == nil {
				err = row(raw)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
