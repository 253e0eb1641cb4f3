// Package copyaccess serves those who read or fill this node's copies of queues beside the ordinary path of messages: backups and
// restores ([Backups]), the readers of streams ([StreamReader]), and the readers of MQTT's tables ([Lookup], [MayMentionClient]).
//
// These visitors take no part in the life of a copy. They reach a copy only through [Copies.Visit], which package queuehost provides, and
// see only what [Copy] offers.
package copyaccess
