// Package quota finds the virtual hosts whose queues hold more than their max-bytes. docs/reference/rules/backlogs.md says which bytes count.
//
// Each node keeps, for each virtual host, the sum of the bytes in the queues whose masters it has. While any quota is set, each node asks all nodes
// for their sums five times a second. If a virtual host's total exceeds its quota, each node blocks its own publishers in that virtual host. A
// publish itself only looks into the table of blocked virtual hosts, which is usually empty.
//
// The nodes learn of a master's move at different moments, so one round of counting may miss a queue or count it twice. A missed queue must not lift
// the block, so a block lasts until the virtual host has been within its quota for a second.
package quota
