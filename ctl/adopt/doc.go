// Package adopt takes virtual hosts over from another cluster, and gives them back (docs/design/adoption.md). It runs
// on the nodes; the state of a move is in the metadata.
//
// A Service answers operators: it imports definitions, weighs the risks of a move, and changes the record. On one node,
// the migration worker, a job carries out the record's phase: its carrier moves the messages between the two sides, and
// its Ledger counts them and gives each queue's result.
package adopt
