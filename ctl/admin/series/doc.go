// Package series stores the time series from which the charts of queues, connections and nodes are drawn.
//
// What one run of one node has measured is a part. A node writes its own part, a round every few seconds, and keeps
// copies of the other parts, among them those of its own earlier runs. So the past outlives any node. Read adds the
// parts up, and leaves out the times for which a figure is missing. docs/design/history.md has the reasons.
//
// The time is an argument, in Unix milliseconds. An object whose figures do not change costs 250 bytes or so, and one
// that changes all the time 6 kB. Older samples are farther apart (Tiers), and all together have a limit.
package series
