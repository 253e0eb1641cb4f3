// Package logtail keeps the end of a process's log in memory, so that an operator can read it even if the log goes only to standard error.
//
// Start with Tail, an io.Writer to which a log handler writes one line at a time. Last and Follow return the lines.
package logtail
