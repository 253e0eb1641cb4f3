// Package why explains the state of a queue in sentences, for rabbitmqctl why and the console: why each copy is where it is, why the queue
// grows or is slow, and what to do. It also says what happens if the master fails, and which of the queue's work fails.
//
// # Backlogs
//
// A queue's master sees all consumers of the queue, and adds a summary of their progress to the queue's statistics. The summary's size is bounded,
// however many messages and consumers there are. One pure function, [Backlog], derives the cause of a backlog from that summary for the tools, the
// console, the doctor and the metrics (docs/reference/rules/backlogs.md).
//
// # Slow confirms
//
// The total time of a confirm is measured (package vitals), and the share of each step is estimated:
//
//   - The links take half a round trip for each hop: from the publisher's node to the master, once round the ring, and back. A saturated link can
//     also be given the time that nothing else explains.
//   - The disks take the time of the slowest commit among the queue's copies, since all copies write in parallel. That time counts up to twice,
//     because a publish may first have to wait for the commit that is under way.
//   - The processor takes the rest, if a node on the way lacks processor time.
//
// The step with the largest share is the cause if it takes at least a third of the total. A master finds a slow mirror by comparing its mirrors with
// each other. That cannot find disks that are all equally slow, so the thresholds for operators are absolute.
//
// # Terms
//
// The sentences about copies are made from an admin.RingInfo, which describes a queue's copies and what would happen if its master went
// away.
//
//   - To settle a message is to acknowledge, reject or requeue it. To finish a message is to settle it for good.
//
// For the other terms, see [state.Member] (copy, stand-in, holder), [state.MemberState] (up, away, joining), [state.Queue] (ring, epoch)
// and [mirror.Quarantine].
package why
