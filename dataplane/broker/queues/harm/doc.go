// Package harm says how a change of a queue's settings would endanger its messages. A restore asks before it sets the policies of a
// backup, alter_queue before it changes a declaration, and set_policy before it sets a length limit. The package is pure: the caller
// supplies the records and the figures.
package harm
