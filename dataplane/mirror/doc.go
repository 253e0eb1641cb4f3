// Package mirror replicates one queue: it keeps a node's copy of the queue, either as the master that broadcasts every change or as
// a mirror that applies the changes and can take over (design/mirroring.md).
//
// # Terms
//
//   - A copy is here one node's [Replica] with its store (Replica.q). The queue process (package queue) serves clients through the master's
//     copy.
//   - Replica.assignment is the newest [Assignment] from the queue's record. The owner is the queue's actor, which drives the Replica.
//   - The stream is the sequence of the master's operations, and a mirror follows the stream while it applies all of them. "A stream" is
//     something else: the type of queue that keeps its messages as a log (Config.Log).
//   - Positions (seq) grow for ever. The epoch table says which epoch assigned which positions. Position with a capital is the operation by
//     which a master lets mirrors join.
//   - A ref is the short number of an origin. The meta is the small state that a copy stores beside its messages (meta.go).
//   - A joiner is a mirror that the record does not count as synchronised. Its baseline is the position from which it follows the stream. A
//     copy is unreconciled from when it joins until it has all that the master holds below that baseline.
//   - A promotion is lossy if the new master was not synchronised. Such a master can usually name the positions that it lacks. If it
//     cannot, it records a floor: below that, nobody can tell whether an absent message was consumed or lost.
//   - The account (lostMessages) counts the queue's lost messages, and its flag more says that an unknown number of others is lost too.
//     Wanted positions are those of lost messages that another copy may still have. A wanted message is owed to a mirror once the master
//     has it back and the mirror does not.
//   - A recovery continues a queue that is down from the best of the copies whose nodes are up. A copy is outdated if its node has run on
//     another store since, for example because the disk was set back to a snapshot.
//   - To set messages aside is to put them in [Quarantine].
//   - A delivery mark says that a message was delivered. Returns are counts of delivery attempts. A mark without a count stands for one
//     attempt, except below a position called the doubt line, where marks may be a new master's precaution. A death mark is a special count
//     that says why a message waits to be dead-lettered. Arrival marks are unrelated, and say when messages came (arrivals.go).
//   - An LSN numbers a change of the local store. The outbox holds broadcasts for which the ring has no room yet.
//
// For the other terms, see [state.Queue] (record, view, ring, epoch, reserve), [state.LateCopy], [warren/dataplane/queue/protocol.Position]
// and [backingqueue.OriginID] (origin).
//
// # Invariants
//
// At most one copy of a queue acts as master (promote.go). A publish is confirmed only when every member of the view has it (master.go).
// A copy deletes a message that may have been confirmed only if the queue is known to have removed it (discard.go).
//
// # The machine
//
// Replica is a deterministic state machine: inputs come as method calls on one goroutine, effects leave through Env, Ring
// and the backing queue. It knows no clock, starts no goroutine and draws no random number, so the same code runs in the
// queue's actor and in the simulation of this package. The owner calls
//
//	New(Config) (*Replica, error)          the copy, over an open backing queue
//	Assign(Assignment) error               each change of the queue's record in the metadata, in log order
//	Output(gm.Output) error                each output of the ring member but Send and ResetLink
//	DurableAdvanced()                         the backing queue's watermark has moved (Options.OnDurable)
//	LeaseGrantsExpired(viewVersion) error         every member of that view has told that it has no unexpired grant left to any
//	                                       incarnation that was declared down unfenced
//	ProposalFailed(state.Command) error    a proposal was refused or got no answer
//	NodeDown(node, incarnation) error      its channels are gone
//	SyncMessage(node, incarnation, payload) error   what a member sent with Env.SendSync
//	SyncStep() (more bool, error)          the next piece of a synchronisation; again, between other inputs, while more
//	Transfers()                            after each batch of inputs: which transfers still need their places (Config.Gate)
//	SyncTick() error                       each second while SyncPending
//	LinkDown(node, incarnation) error      what was under way there is lost
//	SyncQueue(), CancelSync(), Syncing()   an operator's wishes; Blocked() tells whether the queue must stand still
//	HandOver(to) error, HandOverTimeout()  a planned move, and its second without a commit
//	Flush() error                          the end of a batch of the above and of Backing calls: asks the disk for a sync,
//	                                       checks the leases and gives events. Nothing is confirmed without it.
//	Backing() queue.Backing                the master's face to the queue process
//	Close, Delete                          the end
//
// An error means that the copy has failed (disk, or a defect) and has stopped; its node must report it as lost. The errors
// that are not so are named at the method (ErrNotActing, ErrUnknownOrigin, ErrNoTarget).
//
// Reading order: api.go (what it asks and tells), replica.go (inputs), assign.go (records and roles), mirror.go (applying the stream),
// master.go (the queue process's operations, and what becomes stable when), promote.go (who may act, and what a term begins with),
// following.go, coordinator.go (mirrors that are not synchronised, planned moves), sync.go, sync_master.go, sync_walk.go, sync_mirror.go,
// intake.go, gate.go, discard.go (what a returning copy may delete), account.go, lost.go, lacking.go, missing.go, retrieve.go and
// holders.go (lost messages), backfill.go (confirms on two disks), origins.go, persist.go, meta.go, ops.go. The states of a copy are in the
// package standing, and the windows and caps in limits.go.
//
// # A mirror's part of the queue
//
// A member that joins drops everything that the ring delivers until a Position names it. That operation carries the master's
// epoch table, floor and next position, and behind Origins messages comes its table of origins: from there on, the baseline,
// the mirror follows the stream (standing.Following). Of what it had from an earlier life it keeps what stands in the history that
// both share, found from the two epoch tables; the rest is dropped, or set aside if a loss was counted in its absence.
// The master proposes MirrorSynchronised once the mirror has what it holds below the baseline and both facts are durable there.
// A copy that misses a part of the stream stops following, takes back what it vouched for, and asks for another Position
// (NeedPosition).
//
// # Synchronisation
//
// For each mirror that is not synchronised the master broadcasts SyncStart. The mirror offers, in parts, the positions that it
// holds below its baseline, and remembers until SyncEnd what the stream removes. The master compares each part with what it
// holds itself, and sends in batches what the mirror lacks and which positions it must drop. Before it reads a batch, it asks the Gate.
// The mirror answers each batch, and says how far its disk has come, so that neither the link nor the disk holds much of it
// before what other queues want there. When the last is answered SyncEnd names the mirror: at that point
// of the stream it has exactly what the master has. Where consumers have drained all that is below the baseline, SyncEnd says so
// without any of this. Whatever breaks a synchronisation, the next one finds by the offer what has arrived. A mirror that has
// nothing to offer is left alone until SyncQueue, unless the policy or Assignment.AutoSyncNodes says otherwise.
//
// Offers are made to each master anew: what one master removed, or sent, another may not have heard of.
//
// A message of a synchronisation is a msgpack array: version (1), kind, epoch, SyncStart's number, and
//
//	1 Offer  came with content of an earlier life, from, to, the positions held as a roaring64 bitmap
//	2 Batch  number, to (all below is the same then), ranges to drop, entries [seq, ref, number, delivered, message]…
//	3 Ack    number of the newest that was taken, number of the newest that is on disk with all before it
//	4 Want, 5 Found: see retrieve.go
//	6 NoRoom the mirror's disk is full
//	7 Complete the mirror was complete in the epoch that stands in place of the id
//
// # Operations on the ring
//
// A payload is msgpack: a version (1), then operations up to its end, each an array [code, fields…]. A reader skips fields
// that it does not know. Ranges are an array [first, last-first, …]; an origin's identity is the four fields node,
// incarnation, connection, channel; ref is the short name of an origin, which no other origin of the queue ever has.
//
//	code name          class    fields
//	 1   NewMaster     Barrier  epoch, firstSeq, flags (1: lossy); if the queue has lost messages: how many are known of, whether more
//	 2   MasterEnds    Control  epoch
//	 3   Position      Barrier  epoch, nextSeq, oldestSeq, messages held, next ref, [[node, incarnation, joinIndex]…] whom it
//	                            concerns, [epoch, firstSeq, …], [floor epoch, floor seq, known]; as NewMaster: what was lost;
//	                            the ranges of the messages held
//	 4   Publish       Bulk     seq, ref, number, message (package message)
//	 5   Refused       Bulk     ref, number
//	 6   Remove        Barrier  reason, how many messages the master dropped, ranges (Control if nothing of it is to be durable)
//	 7   Delivered     Control  ranges; optional: positions, how often each was given back
//	 8   OriginOpened  Control  ref, lowest number still kept - 1, identity
//	 9   OriginClosed  Control  ref
//	10   Origins       Control  true in the first chunk, [[ref, number, identity, loss, refused ranges]…]
//	11   NeedPosition  Control
//	12   SyncStart     Control  number, whom it concerns (as in Position)
//	13   SyncEnd       Barrier  number, flags (1: over for all, 2: the master holds nothing below the baselines of those that are
//	                            named), who is synchronised (Control if nobody)
//	14   Safe          Control  position before which a stream may be read
//	15   Skip          Control  position at which an empty stream goes on
//	16   Arrivals      Control  [position, from, to, …]: when the messages before a Position came
//	17   ConsumerStats Control  served, usual, longest: see queue.ConsumerStats
//	18   Backfill      Bulk     as Publish, for a position below a joiner's baseline
//
// Publish costs 40 bytes at most beside the body and the names.
//
// What a copy keeps in backingqueue's Meta is in meta.go: the epoch table, the floor, the mark "unreconciled" with the
// baseline and the lacking positions, the next ref, the losses and the refusals. Its consumer statistics, arrival marks and delivery counts are in records.go.
//
// # Losses
//
// A master that was promoted without being synchronised (Assignment.LastLossEpoch) does not know what it lacks: repeats at or
// below the number that its table of origins had then are nacked unless the message is held. NewMaster says so, and its
// mirrors remember the numbers as well, so that a second failover does not confirm what the first one lost. How many messages a
// queue has lost in its life goes from master to master with NewMaster and Position (Losses).
//
// # Unmirrored queues
//
// While Assignment.Mirrored is false there is no ring: what the local disk has is what all have. The change either way
// happens in place on a living queue.
package mirror
