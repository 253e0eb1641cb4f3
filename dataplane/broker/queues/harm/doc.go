// Package harm says how a change of a queue's settings would endanger its messages. A restore asks before it sets the policies of a backup,
// alter_queue before it changes a declaration, and set_policy before it sets a length limit. The package is pure: the caller supplies the
// records and the figures.
//
// A record (state.Queue) is a queue's entry in the metadata, with its declaration and its effective policy. The figures (info.Figures) are
// the statistics from the queue's master, and Known is false if the master did not answer. An alteration changes the declaration of an
// existing queue. Package loss predicts where messages beyond a length limit are dropped (Risks) or dead-lettered (Inflows).
package harm
