// Package series stores the time series from which the charts of queues, connections and nodes are drawn.
//
// What one run of one node has measured is a part. A node writes its own part, a round every few seconds, and keeps
// copies of the other parts, among them those of its own earlier runs. So the past outlives any node. Read adds the
// parts up, and leaves out the times for which a figure is missing. Package historystore has the reasons.
//
// The time is an argument, in Unix milliseconds. An object whose figures do not change costs 250 bytes or so, and one
// that changes all the time 6 kB. Older samples are farther apart (Tiers), and all together have a limit.
//
// What a part has added to a counter stays in the sum after the part has ended, so a counter does not fall when a node dies. A gauge counts only for
// the time in which its part was written. A release that adds a figure puts it at the end of the sample, so that nodes of the previous release can
// store and pass on the sample. A queue whose figures have always been zero has no samples, because most queues of a large cluster never get a
// message.
package series
