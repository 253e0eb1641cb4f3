// Package gm is the pure core of the ring, the guaranteed multicast that carries a mirrored queue's operations to all its copies in the
// same order. It provides agreement, sender order, causal order, stability and view synchrony for the members of one mirrored queue, in
// views (lists of members) that the metadata Raft group decides. Each member sends only to the next one, its successor. The user of a
// member is its copy of the queue.
//
// The specification is design/gm.md; R1 to R11 and I1 to I7 in comments and test names are its rules and invariants.
//
// # Terms
//
//   - Every member is a sender, and numbers its messages from 1. A message travels from successor to successor, and ends at the member
//     before its sender. To deliver a message is to hand it to the user, not to a consumer.
//   - The last member reports to the sender how far all have received and persisted its messages (Progress). The sender then announces the
//     received ones as stable (Stable). Until then, each member keeps a message in its log, to send it again after a failure.
//   - A link between neighbours is started by a handshake: the successor says in a Resume what it has, and the predecessor answers with a
//     Start and the missing messages. A Start with the flag again answers no Resume, and only passes on raised numbers.
//   - A new member is fresh until its first Start. That Start gives it a baseline for each sender: the number after which it receives the
//     sender's messages.
//   - A sender that has left the view is closed: the survivors agree on its last message, so that either all of them deliver a message or
//     none does. For that the oldest member, the closer, sends a token round the ring, which collects the members' numbers.
//   - Bulk is the class of publishes. A member sends Bulk only while it has credit, a number of bytes that its successor grants.
//   - Group.rule is zero in production. The simulator sets it to break one rule on purpose (package mutation).
//
// The rules are: R1 broadcast, R2 receiving, R3 Progress, R4 completion and Stable, R5 frames of other views, R6 a new view, R7 the
// handshake, R8 closing, R9 joining, R10 flow control, and R11 fragments.
//
// # Where to start
//
// A Group is one member's state machine. Its inputs are Install, Receive, LinkUp, LinkDown, Broadcast and Persisted; its effects are
// Outputs, drained with Take. There is no goroutine, clock, lock or random number in it. Package gmtest plays it through random histories;
// package driver runs it over links.
//
//	api.go         members, views, classes, outputs
//	config.go      limits and errors
//	group.go       the Group, views (R6), what it means to be alone or fresh
//	receive.go     which frames count (R5), frames of views to come
//	data.go        broadcast and delivery (R1, R2), fragments (R11)
//	pump.go        what is sent to the successor, in which frames, and when (R2, R10)
//	watermarks.go  Progress, completion, Stable (R3, R4), credit (R10)
//	links.go       links, Resume and Start (R7), baselines (R9)
//	closing.go     tokens and SenderClosed (R8)
//	sender.go, log.go           the rows and the log of design/gm.md's "State of a member"
//	frame.go, decode.go         the wire format
//	invariants.go               what holds after every input, checked in builds with tag warren_invariants or race
//
// # What a driver must do
//
//   - After New, it calls LinkUp for every link that is up. It then Installs every view of the metadata log, in order and without a gap,
//     from the view that added the member. A node that has missed views, because it restored a snapshot, joins as a new member.
//   - It calls LinkUp before it passes on the frames of a connection, and LinkDown after them. It never sends outputs from before a LinkUp
//     over the new connection. It keeps the frames of a group on a connection in order.
//   - It keeps the frames of a group that does not exist on this node yet, because the node's metadata lag, and hands them to the Group
//     once that is created. It drops them when their link goes down. If it drops frames for any other reason, it must re-establish their
//     link, because a Resume is never repeated. The same applies to the frames that Leftover returns for an expelled member.
//   - It should call Cool on a group that goes idle after a burst, because there may be ten thousand groups.
//   - It carries out the outputs in order. ResetLink asks for a LinkDown and a LinkUp at both ends of that link, for this group only.
//   - It closes the link after a *FrameError.
//
// # Decisions beyond the specification
//
//   - A successor's Resume lists the messages that it has, and these are never sent to it. Duplicates (R2) have other causes.
//   - Messages that a member broadcasts between two Takes leave in one frame, with up to 64 KiB of bodies, and each hop forwards that
//     frame unchanged. The rules count messages and not frames: each message has its own number, delivery, credit and watermarks. If the
//     successor has part of a frame already, or has credit for only a part, the rest is sent in a new frame. So the order of R1
//     (append, send, deliver) is kept by the log: the frame leaves later, but nothing overtakes it.
//   - A member's credit (R10) is its window less the messages that it has not yet forwarded or persisted. A message may be sent while any
//     credit is left, so the last one may exceed it. Data without credit waits in the log. Progress may overtake waiting data, since the
//     receiver takes the minimum with its own numbers. Stable is limited to the messages that were sent. A token or a Start with the flag
//     again keeps its place behind the data.
//   - The link to the successor may have less room than the credit allows (Room). Data waits in the log in that case too, so that frames
//     which need not follow the data, above all Progress, leave at once. A large message leaves fragment by fragment. A message that is
//     stable but not yet sent stays in the log until it is sent, because its receiver is a new member that the sender did not count.
//   - Credit is counted per session, which a Resume begins, and not per view, so that a group does not stop while its members' views
//     differ.
//   - Broadcast refuses Bulk while the link to the successor is not started (I7). It accepts Control and Barrier messages up to
//     Config.ControlWindow. A fresh member broadcasts nothing.
//   - If a new member has seen senders leave that its first Start does not list, it gets a SenderClosed with Number 0 for each.
//   - A member reports no Progress for a sender from which it has received nothing, since silence means the same. Nor does it report mere
//     receipt (R3) while an earlier message is not yet durable at the members up to this one; it reports both together once that message
//     is durable. Users learn of completed messages in order, so they could not use an earlier report. The cost is that Stable, and with
//     it the log and the sender's window (R10), wait for disks. If a sender does wait for the receipt of a message, the users flag it
//     (Awaited). The report of a Control message waits in the same way for a later message that is not yet durable.
//   - Stable, and own messages that the user marks as lazy, may wait for the next frame to the same member (Output.Lazy).
//
// # Wire format, version 1
//
// A frame is a sequence of msgpack objects, without an outer array:
//
//	0x01                  format version (positive fixint)
//	type                  positive fixint, below
//	view                  uint: version of the view that the sending member had, never 0
//	fields                by type
//	…                     whatever follows is skipped: later versions append fields
//
// uint is any of msgpack's unsigned forms, written in the shortest (fixint, 0xcc, 0xcd, 0xce, 0xcf). A member in full is an array of three
// (0x93): node (str, at most 255 bytes), incarnation (uint), join index (uint). A sender is either a uint, its place in the members of the
// frame's view counted from 0, or a member in full, if it is not in that view. A list is an array (fixarray, 0xdc or 0xdd) of all its
// elements one after the other, so its length is a multiple of the element's.
//
//	1 Data      sender, number (uint, from 1), class (uint), body (bin: 0xc4, 0xc5, 0xc6)
//	2 Fragment  sender, number, class, total (uint, bytes of the body), offset (uint), piece (bin, not empty)
//	3 Progress  list of: sender as a place, received (uint), persisted (uint)
//	4 Stable    list of: sender, number
//	5 Credit    session (uint), returned (uint: bytes given back since that session's Resume)
//	6 Resume    session (uint, from 1), fresh (bool: 0xc2, 0xc3), window (uint, bytes), list of: member, received
//	7 Start     session (of the Resume that it answers; 0 if again), again (bool), list of: member, stable
//	8 Closing   list of: member, min, max
//	9 Batch     sender, number of the first (uint, from 1), list of: class, body. Messages of consecutive numbers, at least one
//
// Classes: 0 Bulk, 1 Control, 2 Barrier, 3 SenderClosed (not in a Batch), whose body is a member in full and its last number (uint). The
// fragments of one message come in order, each of at most Config.Fragment bytes. No other message of the group comes between them, but
// other frames may.
//
// A member forwards a Data or Batch frame of its own view byte for byte, since every place in it means the same to the next member. So a
// hop copies no body and encodes nothing. A message is encoded again only after a change of view. The encoder does not copy tails
// (BroadcastParts) or bodies of 1 KiB and more, but refers to them (Output.Rest). A fragmented message is copied once, to reassemble it. A
// hop holds one copy, and forwards the message when all fragments have arrived.
//
// For a sender of a view with fewer than 128 members, a Data frame of a view below 2^32 costs at most 20 bytes and the body, and a message
// in a Batch at most 6.
//
// A frame is refused with a *FrameError if it exceeds Config.MaxFrame, has another version or an unknown type, is truncated, or has a list
// above 12288 elements, a body above Config.MaxMessage, an unknown class or a place outside the view. Until a MiB of a message has arrived,
// decoding allocates memory only in proportion to the bytes that have arrived, not to the size that a frame announces. testdata/v1 holds
// one frame of each kind that every later version must read.
package gm
