// Package series stores the time series from which the charts of queues, connections and nodes are drawn.
//
// A part holds the measurements of one run of one node. A node adds to its own part in rounds, every few seconds, and keeps copies of the
// other parts, including those of its own earlier runs. So the history outlives any node. Read adds the parts up, and leaves out the times
// for which a figure is missing. Package historystore explains this design. A figure is one number about an object, such as a queue's
// length. Within a part, each object has a timeline of its figures, and the spans say when the node was measuring.
//
// The caller passes the time, in Unix milliseconds. An object whose figures do not change costs about 250 bytes, and one that changes all
// the time 6 kB. Older samples are farther apart (Tiers), and the total size is limited.
//
// A part's contribution to a counter stays in the sum after the part has ended, so a counter does not fall when a node dies. A gauge (or
// level) counts only for the time in which its part was written. A release that adds a figure puts it at the end of the sample, so that
// nodes of the previous release can store and pass on the sample. A queue whose figures have always been zero has no samples, because most
// queues of a large cluster never get a message.
package series
