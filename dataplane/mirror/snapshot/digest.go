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

// Digest tells whether a copy and a backup have the same messages at the same positions, wherever their blocks end.
type Digest struct {
	hash   hash.Hash
	record []byte
}

// NewDigest returns the digest of no message.
func NewDigest() *Digest { return &Digest{hash: sha256.New()} }

// Add takes the next message.
func (d *Digest) Add(position uint64, m message.Message) {
	d.record = AppendRecord(d.record[:0], position, &m)
	d.hash.Write(d.record)
}

// AddCollected takes what Collect has gathered.
func (d *Digest) AddCollected(b Block) {
	for _, e := range b.entries {
		d.Add(e.Seq, e.Message)
	}
}

// Sum is the result.
func (d *Digest) Sum() []byte { return d.hash.Sum(nil) }
