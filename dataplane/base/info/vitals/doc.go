// Package vitals measures what a confirm waits for on one node: its disk, its links and its processor. A confirm tells a publisher that its
// message is stored, and a link is the connection to another node. Package why judges the measurements of all nodes together, and
// docs/reference/rules/vitals.md has the thresholds.
//
// No message carries a timestamp for this purpose. Each node times the work that it does anyway, such as disk commits and pings. For each kind of
// work, the package keeps a histogram for Prometheus and a reading, which is the typical time in the last half minute. A reading is the median of the
// means of six periods, so that a single stall does not count. Nodes send their readings only when an operator asks.
//
// A confirm is timed on the publisher's node, because only there does the time include the way to the master and back.
package vitals
