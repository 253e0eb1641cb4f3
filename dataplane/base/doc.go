// Package base groups the utilities of the data plane, which ctl uses too. They import nothing of Warren outside this folder, except
// metadata/base.
//
// Each of its parts imports only the parts below it in this list:
//
//   - info: the descriptions of queues, connections and nodes that operators see, with counters of traffic and measurements of latency.
//   - network: sockets, limits on connections, and checks of host names and certificates.
//   - files: the interface to the file system, temporary files, and the reading of text files.
//   - logs: the categories of log lines, and their broadcast to live subscribers.
//   - fastmsgpack: msgpack without reflection, for the paths that every message takes.
//   - memory: the pools that limit the memory of message bodies, and the limits of control groups.
//   - tasks: goroutines whose owner waits for them, and a schedule of timers.
//   - watchdog: a time limit for calls that cannot be interrupted, such as those to a disk that hangs.
//   - coalesce: the decision whether a write waits a moment for others, so that they go out together.
//   - deque: a double-ended queue.
//   - minheap: a priority queue.
package base
