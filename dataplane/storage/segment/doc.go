// Package segment stores the messages of one queue in a sequence of append-only files. These segments hold messages that were set aside
// (quarantined) and, until a store uses package pack, messages that outlive the journal.
//
// A Set is the files of one queue. When a journal file is about to be dropped, the store copies into the queue's Set the
// entries that are still alive there, and with them the removals and delivered marks that concern what the Set holds, in
// the journal's order; so replaying the Set from its first file to its last, and then the journal, gives the queue. A
// file none of whose entries is alive is deleted. A queue that is consumed as fast as it is filled has no file at all.
//
// A volatile Set holds transient messages for which memory has no room. Its files have another suffix, are never synced, and are deleted by
// Load.
//
// The active file is the one that takes the next record. An entry is a record with a message, and is live while the queue still needs it.
// A control record is a removal or a delivered mark. A mark without that adjective is the record that begins each batch (package record).
//
// IDs of files have the bit IDBit set (VolatileBit for volatile ones), so that they differ from those of the journal.
package segment
