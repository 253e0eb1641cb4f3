// Package spool keeps bytes in temporary files for slow clients: what they have yet to read, and the beginnings of what
// they are still sending (docs/design/memory.md).
package spool
