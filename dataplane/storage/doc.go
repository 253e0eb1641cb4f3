// Package storage groups the message store, which keeps a node's copies of queues on disk (docs/design/storage.md). Of the data plane it
// imports only message and base. The metadata's files belong to metadata/raftstore.
//
// Each of its parts imports only the parts below it in this list:
//
//   - store: the store itself: recovery at a start, compaction, checks for damage, and the quarantine.
//   - memstore: a model of the store in memory, for tests.
//   - removed: the messages that have left their queues, and are kept for a replay.
//   - journal: the write-ahead log that all queues of a node share.
//   - pack: the immutable files for messages that outlive the journal.
//   - segment: the append-only files of a single queue, which the quarantine and older releases write.
//   - record: the byte formats and checksums of all these files.
//   - backingqueue: the interface through which a queue uses the store.
package storage
