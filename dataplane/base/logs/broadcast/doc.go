// Package broadcast broadcasts values to live subscribers, such as the lines of a log and events to operators. The sender never waits: a
// follower that is too slow misses values, and is told how many.
package broadcast
