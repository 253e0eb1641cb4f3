// Package pack stores the messages that outlive the journal, in immutable files that all queues share.
//
// A pack is a journal file that was renamed ([Set.Adopt]), or a copy of the live messages of other files, sorted by queue ([Set.Create]).
// It gets its name only when it is complete and synced, so no crash can tear it. Its index, in two copies, says which messages are where. A
// start reads only the index and the pack's header. An index that cannot be used is rebuilt from its copy or its pack.
//
// Packs know nothing of removals: the journal says which positions a queue holds. Only messages that are alive enter an index, and IDs
// grow. So if several packs have a message for one position, the one with the highest ID counts.
//
// The journal also has the manifest, which lists the packs with their sizes and keys. A pack is listed after it has got its name, and
// is deleted after a manifest without it is durable.
//
// A message is alive, or wanted, while its queue holds it in this pack, and dead afterwards. A pack is scattered if reading one queue's
// messages takes many seeks.
//
// To compact packs is to copy their live messages to a new pack, so that the old files can be deleted. [Plan] decides which packs are worth
// compacting. A disk alarm blocks publishers while the disk has too little free space, and makes more packs worth it.
package pack
