// Package harm finds the effects of a change of the topology: the messages, copies, routes and rights that the change costs
// (docs/reference/rules/changes.md). [Effects] compares the metadata before the change with the metadata after it, and never sees the command,
// so every command gets the same precautions. The package is pure: the caller supplies the two states, and the figures of the queues.
//
// For a queue's record and figures, see [state.Queue] and [info.Figures]. Figures.Known is false if the master did not answer, and the queue
// may then hold any number of messages. An alteration changes the declaration of an existing queue. A buffer is the queue at the source of
// a shovel or a federation link. Package loss predicts where messages beyond a length limit are dropped or dead-lettered.
package harm
