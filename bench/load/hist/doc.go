// Package hist records latencies: [Hist] counts them in buckets of one percent, and [Series] keeps the largest of each time slice for
// charts. Start at [Hist.Record] and [Hist.Quantile].
package hist
