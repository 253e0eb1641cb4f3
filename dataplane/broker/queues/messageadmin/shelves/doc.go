// Package shelves gives one node access to the removed messages that all nodes keep on their shelves (package removed). It searches them,
// says for which times a search is complete, marks the replayed ones, and has them forgotten. docs/design/removed-messages.md has the
// design. The caller checks the permissions.
//
// Any node may have messages of any queue, because a former copy keeps what it has noted. So a [Search] asks all nodes, in steps of bounded
// size. The nodes keep no state between two steps. One step handles a page, which is a run of messages of one queue and epoch:
//
//  1. Each node lists the positions of its next messages, and the lists are merged (page.go).
//  2. The queue's master says which of these messages it still holds. A crash or a failover has undone their removal.
//  3. The nodes test the other messages against the conditions, each message on one node (serve.go).
//
// A node that fails to answer is silent for the rest of the search. After each batch of queues, the search asks the other nodes for which
// times they have all removals, and reports the remaining times as unknown (unknown.go).
package shelves
