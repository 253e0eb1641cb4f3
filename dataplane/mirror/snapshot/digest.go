package snapshot

import (
	"crypto/sha256"
	"hash"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/message"
)

// AppendRecord adds a message to the data of a block. A record is the msgpack array [position, message].
func AppendRecord(data []byte, position uint64, m *message.Message) []byte {
	return message.Append(fastmsgpack.AppendUint(fastmsgpack.AppendArray(data, recordFields), position), m)
}

// Digest is a hash of a sequence of messages and their positions. It shows whether a queue's copy and a backup have the same messages,
// however these are divided into blocks.
type Digest struct {
	hash   hash.Hash
	record []byte
}

// NewDigest returns the digest of no message.
func NewDigest() *Digest { return &Digest{hash: sha256.New()} }

// Add adds the next message to the hash.
func (d *Digest) Add(position uint64, m message.Message) {
	d.record = AppendRecord(d.record[:0], position, &m)
	d.hash.Write(d.record)
}

// AddCollected adds the messages of a block that Collect has gathered, and that is not encoded yet.
func (d *Digest) AddCollected(b Block) {
	for _, e := range b.entries {
		d.Add(e.Seq, e.Message)
	}
}

// Sum returns the hash of the messages so far.
func (d *Digest) Sum() []byte { return d.hash.Sum(nil) }
