// Package check decides what an import of definitions does, before anything is changed: which commands it consists of, and a line for
// everything that is taken differently than the file says it, left out, or refused.
//
// File goes through a whole file, however much is wrong with it. It tries each change on a copy of the metadata, so an entry may need what
// stands before it, and what the cluster would refuse is found as well. The caller has the commands executed as one state.Import, which
// happens as a whole or not at all (docs/design/metadata.md, Imports).
//
// A checker holds the state of one check: o are its Options, s is the copy of the metadata with all earlier entries applied, and out is the
// Result. Each line of the report names its subject (the entry), a reason, and a remedy, which the code also calls cure. To adopt a
// RabbitMQ cluster is to take over its virtual hosts while it runs. The package also has the warnings that an operator gets for setting or
// clearing a single policy.
//
// The package is pure: no clock, no I/O, no lock. Where chance is needed (salts), the caller gives it.
package check
