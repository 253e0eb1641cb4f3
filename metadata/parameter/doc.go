// Package parameter validates and parses the runtime parameters of virtual hosts: shovels, and the upstreams of federation. Check validates
// a value, and uses RabbitMQ's error texts. ParseShovel and ParseUpstream read an accepted value, and fill in the defaults.
//
// The package also defines two records that Warren stores as parameters for its own use: [Adoption] and [Restore].
//
// It is pure: no clock, no I/O, no lock.
package parameter
