// Package harm says how a change of a queue's settings would endanger its messages. A restore asks before it sets the policies of a backup,
// alter_queue before it changes a declaration, and set_policy before it sets a length limit. The package is pure: the caller supplies the
// records and the figures.
//
// For a queue's record and figures, see [state.Queue] and [info.Figures]. Figures.Known is false if the master did not answer. An
// alteration changes the declaration of an existing queue. Package loss predicts where messages beyond a length limit are dropped (Risks)
// or dead-lettered (Inflows).
package harm
