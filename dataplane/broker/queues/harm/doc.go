// Package harm says how a change of a queue's settings would endanger its messages. A restore asks before it sets the policies of a
// backup, and alter_queue asks before it changes a declaration. The package is pure: the caller supplies the records and the figures.
package harm
