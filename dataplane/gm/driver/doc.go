// Package driver runs the members of many gm groups over the links of one node (design/gm.md, "Shape of the code"). A group is the ring of
// one queue.
//
// A [Host] owns the groups of a node and connects them to its link.Transport. Each queue is an [Actor]: a mailbox and a [Handler]. Posting
// to an idle actor gives it a worker, which empties the mailbox in batches, so an idle actor has no goroutine and no timer (I8). When many
// actors wake at once, the [Actor.MarkBusy] ones go first. An event for all actors ([Host.Announce], a change of a link) is stored only once.
// An actor handles its events one at a time: those that its user posts, and those of the ring once [Host.Join] has made it a [Member] of a
// group.
//
// # A batch
//
// The worker takes events from the mailbox (at most 512, with about 256 KiB of ring frames), and
//
//  1. hands each event to the handler or to the member. The member's outputs go to [Handler.HandleOutput] in order,
//     before the next posted event. Frames to neighbours are collected, and the messages that one batch broadcasts share
//     frames (gm.Group.Ready);
//  2. gives the collected frames to the links, so that forwarding does not wait for this node's disk;
//  3. calls [Handler.EndBatch], where the user syncs its journal and flushes its clients. If that made the member emit
//     outputs, they are handled as in 1 and 2, and EndBatch is called again if the handler saw any.
//
// Frames that are not urgent (gm.Output.Lazy) leave with the next frame to the same node, or after 20 ms at the latest. One timer serves
// all members of the host, and runs only while a member has such a frame.
//
// The methods of a Member may be called only from inside the handler. They never call back: outputs are handled after the handler has
// returned, so there is no recursion.
//
// # On the wire
//
// A ring frame is a link frame of kind [KindRing]: the group id (uvarint), then the frame of package gm. Two more kinds carry only a group
// id. They restart that group's link as if it had broken and come back (R7), without affecting any other group. One end sends [KindReset]
// after a defect, or when its mailbox was full. The other end restarts and answers [KindResetDone], and the frames after that answer belong
// to the restarted link. A node that does not host the group answers too. Other users of the links take kinds from link.FirstUserKind+16.
//
// # Between groups on one link
//
// Credit limits the bytes that one group has in flight (R10). The link shares its bandwidth among the groups, and tells a group when its
// share of the send buffer is full. That group's messages then stay in its log until there is room (gm.Group.Room). The link's readers
// never wait for an actor. They post to its mailbox, and if that is full because a handler hangs, only that group's link is reset.
//
// Frames for a group that is not hosted yet, because this node's metadata lag, are buffered until Join, within [Config.EarlyFrames] and
// [Config.EarlyBytes]. They are dropped when their link goes down (R5). If some had to be dropped for lack of space, Join resets that
// group's link, and R7's Resume recovers the lost messages. Join also resets the links of a group that had a member here before, because
// frames that were on their way to that member, perhaps including a Resume, were dropped with it. So gm.Group.Leftover is not needed.
package driver
