// Package mastership makes the decisions of a queue's master: whether it may act now, which mirror may enter its view, which
// mirror is too slow, where the master moves, and which copy continues a queue that is down.
//
// It is pure: the time is an argument, and nothing here waits, reads or sends. Package queuehost asks it and carries out what
// it decides.
//
// The main types are [Leases], [RingWatch] (a ring that stands still), [PeerMonitor] (silent and slow nodes), [MovePacer], [Recovery],
// [Outage] (what a queue that is down waits for) and [RedeliveryTracker].
//
// # Terms
//
// A probe is a small frame that a node answers at once with an [Echo], and a padded probe measures the rate of a link. A witness is here
// another synchronised mirror that is asked whether a node is silent. For the other terms, see [state.Queue] (record, view, epoch,
// reserve), [state.Queue.Vouches], [state.NodeIncarnation] and [warren/metadata/detector.Detector] (lease).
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
