// Package backup makes backups of a running cluster, restores them, and rehearses restores (docs/design/backup.md). It runs
// in the operator's tool, and asks the nodes through package admin.
//
// [Create] keeps its state in a backupJob, with a source for each queue. A survey asks a copy of a queue which positions it
// holds, and a pass copies the messages that the directory lacks. The cut then fixes one moment across all queues: the
// nodes watch each queue, keeping what is removed from it, and afterwards mark where it ends. A fault is a queue's failure
// that another pass may overcome. A follower keeps a standby by making one backup after the other, called rounds, through a
// [Site].
//
// [Restore] keeps its state in a restoreJob, with a destination for each queue. It makes a plan, creates the definitions,
// fills the queues, counts their messages, and only then lets messages move on to other queues. Its terms:
//   - A run is a restore across all its attempts; an attempt is one call of Restore. The run's record is a global
//     parameter. It is written first and cleared last, so an interrupted restore can always go on.
//   - Objects are the definitions of package catalog. Wanted objects are the backup's, and present ones the cluster's. Late
//     objects, such as shovels, publish by themselves and are created after the queues are filled; all others are early.
//   - The record has the run's holds, which keep shovels from running, or queues from expiring. A queue that is held back is something
//     else: it gets no messages in this attempt. A transfer, or mover, is a shovel or a federation upstream. A transfer
//     that reads another broker has a hold of its own, which outlasts the restore.
//   - Letters include the delayed messages that are due. A target is a queue that they or a shovel can reach.
//   - A gap is a missing exchange, queue, binding or policy through which messages would be routed.
//   - A queue's account says how many restored messages it holds, and how many were consumed, dropped or passed on. If the
//     sum falls short, the queue is rewound: it is filled again from the start.
//   - A block is a run of one queue's messages in the backup's files.
//   - A rehearsal is a trial restore into a temporary cluster.
//   - Rules are a queue's limits of length and age.
//
// For the other terms, see [queue.Held] (hold), [queue.Letter], [warren/dataplane/queue/protocol.Position], [state.Seal] and [clock.Even]
// (even time).
//
// A restore changes the value of no definition that an operator has made, and pushes out no message that the backup lacks,
// unless the operator accepts that.
//
// Package archive is the directory of backups, and package catalog their metadata. Package cold makes a backup from data
// directories, and package rehearsal runs the temporary node of a rehearsal. Package analysis is the nodes' part of a
// restore's plan, and package standby the second site. Package offsite copies backups to and from object storage.
package backup
