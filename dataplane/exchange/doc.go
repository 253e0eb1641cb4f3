// Package exchange routes messages: given the exchanges and bindings of one vhost, it finds the queues to which a message goes.
//
// A [Table] uses no lock, clock or network, and only its caller changes it. Build one per vhost, update it as the metadata change
// ([Table.Declare], [Table.Bind], …, each at a cost proportional to the change), and call [Table.Route]. Route only reads, so any number
// of goroutines may call it at once, each with its own [Scratch], as long as nobody changes the table. The owner guards the table with a
// sync.RWMutex or similar.
package exchange
