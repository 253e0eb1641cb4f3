// Package base groups the utilities that the metadata plane and the data plane both need. They import nothing else of Warren.
//
// Each of its parts imports only the parts below it in this list:
//
//   - bounds: the limits on what users define and send, such as the lengths of names.
//   - clock: the two kinds of time in a cluster, and the translation between them.
//   - must: for tests, the check that a call has not failed.
//   - pcre: regular expressions with the meaning that they have in RabbitMQ.
//   - retry: sleeps that a context can end, backoff, and retries.
//   - rwlock: the read-write lock, which ends a test in which a goroutine nests its reads.
package base
