// Package reconcile works out how to make a cluster match a file of definitions, for "warren apply". Package check validates and creates the
// file's objects as it does for an import. This package adds what an import lacks: the alteration of existing queues, the removal of objects
// that have left the file (pruning), and a description of every difference.
//
// A Plan has three phases. The first creates and updates objects in one atomic import, the second alters queues in place, and the third
// removes objects. A plan follows from the file and the metadata alone, so a run that was interrupted is finished by planning again.
//
// A queue that a client has declared looks exactly like one from the file. So the cluster keeps a list of the objects that each owner has
// applied to each virtual host (applied.go), and only listed objects are pruned. An object is listed in the same import that creates it, and
// leaves the list only after it is gone.
//
// The package is pure: no clock, no I/O, no lock. It does not judge what a plan would lose; package harm does that.
package reconcile
