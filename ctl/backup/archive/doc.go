// Package archive reads, writes, verifies and prunes a directory of backups.
//
// A [Dir] is an open directory. A [Backup] is a manifest: definitions, and for each queue the blocks that hold its
// messages. A [Block] is about a megabyte of one queue's messages, which are known by their positions in the queue. A
// [Writer] puts blocks into data files, which later backups share. The messages of a block that a backup still needs are
// called live.
//
// A file gets its name when it is complete and on disk, and never changes afterwards. A backup exists once its manifest
// does, so the manifest is written last and removed first. A [VerificationStamp] says when a data file was last known to be whole.
//
// A standby's directory is kept by a follower (warren standby follow), which adds a backup, called a cut, every few
// seconds. A [Sweeper] removes the earlier cuts, and replaces the manifest of one that has the last copy of some messages
// by a kept part, whose queues have the field "kept". A backup "from data" was made from the data directories of stopped nodes.
//
// # Format
//
// The format has version 1. Every release reads all earlier versions. It skips JSON fields that it does not know, and unknown fields at the end of a
// record. An ID is the time at which a backup started, such as 20261231T235959Z.
//
//	FORMAT                    the text "warren backup 1"
//	backups/ID.json           a backup's manifest
//	backups/ID.copy.json      a second copy of the manifest; the backup exists if either copy does
//	data/ID-NNNNNN.messages   a data file with the blocks that the backup ID has copied
//	PRUNED                    a line for each pruned backup, with its ID and the SHA-256 sum of its manifest file; prune replaces it
//	LOCK, tmp/                the lock, and files that are being written; each is synced and then renamed
//
// A manifest is {"format":1,"sha256":"…","backup":{…}}. The SHA-256 sum covers the JSON text of the field "backup", which is a [Backup]. Its field
// "catalog" is in base64: the version byte 1, and then a gzipped MessagePack list of objects with "kind", "vhost", "name", "detail" and "commands".
//
// Each queue in a manifest lists its blocks in the queue's order. The fields "file", "offset", "size" and "crc32c" locate and check a block's bytes.
// "positions" lists the block's messages that belong to this backup, such as "1-100,105", and "redelivered" those that have that flag.
// "delivery_counts" has pairs of a position and a count; a count above 2³⁰ means that the message waits to be dead-lettered. "retry_times" has pairs
// of a position and the even time at which its delayed retry is due. The gaps between positions are kept, which preserves the offsets of a stream.
//
// A data file consists of the line "warren messages backup 1", the blocks, an index, and finally the index's length and its CRC-32C as big-endian
// 32-bit numbers. The index is JSON with the fields "cluster_id" and "blocks". An interrupted backup has no manifest yet, and the index lets the next
// attempt reuse its data files.
//
// A block consists of MessagePack records. They are messages of one queue and one epoch, in ascending order of position:
//
//	[position, [1, flags (1: persistent), priority, expiry, exchange, routing key, properties, body]]
//
// The expiry is in milliseconds of the cluster's even time (time.md), or 0 for never. For a delayed message it is the time at which the message is
// due, and for a message of a stream the time of its arrival. The properties are the property flags and the property list of the AMQP 0-9-1 content
// header.
package archive
