// Package mastership makes the decisions of a queue's master: whether it may act now, which mirror may enter its view, which
// mirror is too slow, where the master moves, and which copy continues a queue that is down.
//
// It is pure: the time is an argument, and nothing here waits, reads or sends. Package queuehost asks it and carries out what
// it decides.
//
// The main types are [Leases], [RingWatch] (a ring that stands still), [PeerMonitor] (silent and slow nodes), [MovePacer], [Recovery] and [RedeliveryTracker].
//
// # Terms
//
// The record is a queue's entry in the metadata, and the view is the list of its members that are up. The ring carries the master's
// numbered operations from member to member. A copy vouches for a queue that is down if the record counts on it to have every confirmed
// message. The reserve are members that left while the queue had too few copies to confirm, and so still have every confirmed message. A
// lease is a node's promise not to take over another node's queues for a few seconds. An epoch, or term, is one master's time in office. An
// incarnation is one life of a node, until it stops or is declared down. A probe is a small frame that a node answers at once with an
// [Echo], and a padded probe measures the rate of a link. A witness is another synchronised mirror that is asked whether a node is silent.
//
// # May this copy act as master now?
//
// There are never two masters (docs/design/metadata.md, Never two masters). Four places make sure of it, each pure and with
// tests of its own:
//
//   - placement.Promote names the master; only a committed record can make a copy master.
//   - mirror.Replica begins a term once everything of the old master has arrived, and every member of the view has said that
//     it has no unexpired lease left that it granted to a dead node.
//   - [Leases] says which leases the master needs to go on, batch by batch.
//   - package detector grants the leases and knows until when each is held.
package mastership
