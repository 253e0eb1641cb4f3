// Package traffic counts publishes, deliveries and acknowledgements, and computes their rates.
//
// An info.Operation is a kind of counted event. Times are clock.Even: milliseconds of the cluster's steady time, which does not jump when a
// clock is set.
package traffic
