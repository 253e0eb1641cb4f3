// Package host groups what a node knows about the computer on which it runs. Of the broker's other parts it imports only config.
//
// Each of its parts imports only the parts below it in this list:
//
//   - alarms: the memory and disk alarms, which block publishers.
//   - diskwatch: the handling of a disk that fails or hangs under the message store.
//   - datadir: the data directory, with the node's identity and the addresses of its peers.
//   - machine: the interface to the computer's memory, disks and network, which tests replace.
package host
