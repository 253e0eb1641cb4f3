// Package files groups the utilities for files. The formats of the message store are in dataplane/storage.
//
// Each of its parts imports only the parts below it in this list:
//
//   - spool: temporary files for the bytes that slow clients have yet to read or to complete.
//   - textfile: the search for users' files, and the reading of text as editors save them, with byte order marks and Windows line ends.
//   - vfs: the interface to the file system, through which tests simulate crashes and failing disks.
package files
