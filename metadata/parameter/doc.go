// Package parameter validates and parses the runtime parameters of virtual hosts: shovels, and the upstreams of federation. Check validates
// a value, and uses RabbitMQ's error texts. ParseShovel and ParseUpstream read an accepted value, and fill in the defaults.
//
// It is pure: no clock, no I/O, no lock.
package parameter
