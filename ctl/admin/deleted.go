package admin

import (
	"time"

	"warren/dataplane/base/info"
)

// Requests about deleted queues and virtual hosts that are still kept. A user of the HTTP API who is no administrator gets only the queues
// that were deleted from existing virtual hosts.
const (
	// ListDeleted lists the newest deletion first. Without a virtual host, it lists the deleted virtual hosts and the queues that were deleted
	// singly. With one, it lists only that name's, and also the queues that were deleted with the virtual host.
	ListDeleted List[DeletedSelector, info.DeletedObject] = "list_deleted"
	// AwaitKeptBuffers waits briefly until removed shovels and federation links have deleted their queues in this cluster, and lists those
	// that are kept. Nodes before 0.9 do not know the request.
	AwaitKeptBuffers List[RemovedJobs, info.DeletedObject] = "await_kept_buffers"
	// ListKeptOnlyOn lists the deleted queues that may have messages which only the given nodes keep. Nodes before 0.9 do not know the request.
	ListKeptOnlyOn List[[]string, info.DeletedObject] = "list_kept_only_on"
	// Undelete brings back the newest deletion that matches. Errors: CodeNotFound, CodeRefused, CodeUnaccepted, and CodeDenied if the
	// user lacks a permission.
	Undelete Query[DeletedSelector, info.Undeletion] = "undelete"
	// ForgetDeleted destroys all deletions that match, and lists them. The HTTP API checks the permission to configure the queue. Error: CodeNotFound.
	ForgetDeleted List[DeletedSelector, info.DeletedObject] = "forget_deleted"
	// DeletionRetention returns how long the node would keep what is deleted now; 0 if a deletion cannot be undone.
	DeletionRetention Query[None, time.Duration] = "keeps_deleted"
)

// DeletedSelector chooses deletions: those of a queue, or without one those of a virtual host.
type DeletedSelector struct {
	VHost string `msgpack:"vhost"`
	Queue string `msgpack:"queue"`
	// ID, unless it is 0, chooses one of several deletions of that name.
	ID uint64 `msgpack:"id"`
}

// RemovedJobs names the shovels and federation links of a virtual host that a command may have removed.
type RemovedJobs struct {
	VHost string `msgpack:"vhost"`
	// Shovel names one shovel. AllShovels and Links stand for any shovel and any link of the virtual host.
	Shovel     string `msgpack:"shovel"`
	AllShovels bool   `msgpack:"all_shovels"`
	Links      bool   `msgpack:"links"`
	// Age is how long ago the command began.
	Age time.Duration `msgpack:"age"`
}
