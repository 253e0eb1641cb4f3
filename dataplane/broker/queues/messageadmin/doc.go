// Package messageadmin searches, moves, deletes, imports and replays messages for operators. docs/reference/rules/messages.md has the rules
// that users see.
//
// A task first finds the positions of the selected messages, and then has the queue's master move or delete exactly those positions. A position
// together with its epoch names one message for ever. So a step can be repeated at any later master, and never touches another message. The node that
// the operator has asked runs the whole task, and checks the user's permissions before each step. The master keeps no state between two steps.
//
// For masters, epochs and positions, see [state.Member], [state.Queue.Epoch] and [warren/dataplane/queue/protocol.Position]. An order is an
// operator's request to move or delete messages, and a hit is a message that a search has selected. A tool is a command-line tool.
//
// # A search
//
// Each step reads the store outside the queue's actor, with a cursor of its own, so clients do not wait for the search. A step begins only while the
// master holds its leases, because a master that has been replaced would miss the messages that its successor has taken. The first step fixes the
// queue's last position, and the task selects no message that arrives later.
//
// # A move
//
// Moved messages travel like dead letters (mirroring.md, Dead letters). Each batch takes the steps below. A deletion takes the same steps, but
// publishes nothing.
//
//  1. The source's master reads the messages and rewrites them for the target.
//  2. The queue lends the task those messages that no consumer or other task holds. A lent message keeps its position, but is not delivered.
//  3. When all copies of the source have the messages, the master publishes them to their targets. Each message's origin is its position in the
//     source, so a target recognises a repeat.
//  4. The master removes the messages that a target has confirmed, and puts the others back unchanged.
//  5. When the removal is on the disks of all copies, the targets forget the origins, and the task gets its answer.
//
// After a failover, the task repeats the batch at the new master. If that master lacks a message of the batch, the message was either moved or
// consumed, and the task counts it as uncertain.
//
// # A replay
//
// Package shelves finds removed messages on all nodes. A replay treats them as a move treats its hits, but this node publishes each batch
// itself, and has the nodes mark the confirmed messages (replay.go).
//
// # Room
//
// A move must not cause a loss unless the operator accepts that. A target refuses moved messages that exceed its own length limit. But the target
// cannot foresee that the messages will expire later, and overflow another queue as dead letters. So before each batch, the task measures the room of
// its targets and of their exits (room.go). The exits are the queues with a length limit that a target's dead letters can reach. A message that a
// consumer is expected to receive within half of its time to live needs no room at an exit.
package messageadmin
