// Package offsite copies backups between a directory and object storage that speaks S3, and encrypts them with age
// (backup.md, Object storage).
//
// A [Bucket] is a prefix in a bucket. [Push] uploads the backups of a directory, [Pull] downloads them, and [Verify] checks them in
// place. An [Inventory] says which backups a prefix has, and needs no secret key.
//
// # Format
//
// The format has version 1. The objects have the names of the directory's files (package archive), below the prefix:
//
//	backups/ID.files             the backup's file list, a [FileList] in JSON; it is never encrypted
//	backups/ID.json[.age]        the manifest
//	backups/ID.copy.json[.age]   its second copy; the backup exists if either copy does
//	data/NAME.messages[.age]     a data file
//
// An object with the suffix .age is an ordinary age file. Each object has the SHA-256 sum of its bytes in the header X-Amz-Meta-Sha256.
// No object is ever overwritten.
package offsite
