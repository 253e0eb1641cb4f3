// Package record encodes and decodes the files of the message store: the journal and its digests, packs and their indexes, and segments.
//
// [Frames] writes and checks the headers and records of one file, and [Decode] turns a record's payload into a [Record]. An entry is a
// message with its position in a queue. A record is whole if its checksums match, and a [Hole] is a part of a file that had been
// durable and holds no whole record.
//
// # Version 2
//
// A file is a header and then records. All integers of fixed size are little endian.
//
//	header   "WARRENQ\0", version (4 bytes), number of the file (8), key (16), CRC-32C of all that (4)
//	record   frame, payload
//	frame    length of the payload (4), its CRC-32C xor key[4:8] (4), check (4)
//	check    CRC-32C of length, sum and the record's offset in the file (8), begun with key[0:4]
//	payload  type (1), queue and the record's number in that queue (varints), and what the type needs (see Record)
//
// The key never leaves the disk. Its first half is random for each file; the second is the same for all journal files of a store ([Owner]). A record is valid only in its own file, at its own offset, and only
// who knows the key can write one. So message bodies can hold anything, a copy of the file included: a reader that looks for the next
// whole record after a damaged one cannot be misled by them.
//
// Records are written in batches, each after the batch before it was synced. A batch begins with a mark, a record without content. A bad
// record with a mark behind it had been on disk and is damaged; one without is what a crash left of the last batch ([Frames.Scan]).
//
// # Version 1
//
// It has no keys: a frame is length and CRC-32C, a mark holds a magic number. Its readers used to search for marks, which a body can
// imitate. This build follows the lengths only, and gives up the rest of a file where a length is damaged. It writes version 1 until the
// cluster has enabled the feature flag for version 2.
//
// # Origins
//
// A Ref is the short ID of a [backingqueue.Origin] within a queue.
package record
