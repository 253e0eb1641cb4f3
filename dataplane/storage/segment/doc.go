// Package segment stores the messages of one queue in a sequence of append-only files. These segments hold messages that were set aside
// (quarantined) and, in stores of releases before package pack, messages that outlived the journal.
//
// A Set is the files of one queue. Beside the entries, it has the removals and delivered marks that concern them, in the order in which
// they happened. So replaying the Set from its first file to its last, and then the journal, gives the queue.
//
// A volatile Set holds transient messages for which memory has no room. Its files have another suffix, are never synced, and are deleted by
// Load.
//
// The active file is the one that takes the next record. An entry is a record with a message, and is live while the queue still needs it.
// A control record is a removal or a delivered mark. A mark without that adjective is the record that begins each batch (package record).
//
// IDs of files have the bit IDBit set (VolatileBit for volatile ones), so that they differ from those of the journal.
package segment
