// Package traffic counts publishes, deliveries and acknowledgements, and computes their rates.
//
// Each channel counts in a [Meter], and the node's [Registry] sums the meters up for the HTTP API and the metrics. A tally is one
// [Counters] value. An info.Operation is a kind of counted event. Times are clock.Even: milliseconds of the cluster's steady time, which
// does not jump when a clock is set.
package traffic
