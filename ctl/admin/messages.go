package admin

import (
	"context"
	"time"

	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
)

// Requests about the messages of a queue. Errors: CodeNotFound, CodeRefused, CodeDenied and CodeUnavailable.
const (
	// SearchMessages does one step of a search; see EachStep.
	SearchMessages List[selection.Search, SearchResultPart] = "search_messages"
	// StartMessageTask begins to move or delete messages, and answers when that is done or after a second.
	StartMessageTask Query[selection.TaskRequest, selection.Task] = "start_message_task"
	// MoveMessages is like StartMessageTask, but runs only while its caller waits. It starts on no further messages after MaxMoveDuration.
	MoveMessages Query[selection.TaskRequest, selection.Task] = "move_messages"
	// MessageTasks lists the tasks of all nodes that answer, oldest first. CancelMessageTasks ends them.
	MessageTasks       List[TaskQuery, selection.Task] = "message_tasks"
	CancelMessageTasks List[TaskQuery, selection.Task] = "cancel_message_tasks"
	// ImportMessages publishes messages into a queue.
	ImportMessages Query[selection.Import, selection.ImportResult] = "import_messages"

	// SearchRemoved and StartReplay are SearchMessages and StartMessageTask for removed messages. They have names of their own, because
	// a node before 0.9 would skip the field Removed and act on the queue's messages.
	SearchRemoved List[selection.Search, SearchResultPart]     = "search_removed"
	StartReplay   Query[selection.TaskRequest, selection.Task] = "start_replay"
	// ForgetRemoved erases the messages that a queue has removed.
	ForgetRemoved Query[selection.Forget, selection.Forgotten] = "forget_removed"
	// DescribeKept says what is kept of a purge or a deletion of messages that has just ended.
	DescribeKept Query[RecentRemoval, selection.Kept] = "describe_kept"
)

// RecentRemoval names a purge or a deletion of messages that began Age ago.
type RecentRemoval struct {
	VHost string             `msgpack:"vhost"`
	Queue string             `msgpack:"queue"`
	Cause backingqueue.Cause `msgpack:"cause"`
	Age   time.Duration      `msgpack:"age"`
	// Messages is how many the command has counted.
	Messages uint64 `msgpack:"messages"`
}

// StartTask begins the task that a request asks for.
func StartTask(ctx context.Context, node Node, o selection.TaskRequest) (selection.Task, error) {
	if o.Removed != nil {
		return StartReplay.Ask(ctx, node, o)
	}
	return StartMessageTask.Ask(ctx, node, o)
}

const (
	// MaxMoveDuration limits MoveMessages.
	MaxMoveDuration = 10 * time.Second
	// BodyChunkBytes is how much of a large body one row or request has.
	BodyChunkBytes = 2 << 20
)

// TaskQuery selects the message tasks of a queue, or the one with an ID. Wait is how long to wait for them to end.
type TaskQuery struct {
	VHost string        `msgpack:"vhost"`
	Queue string        `msgpack:"queue"`
	ID    string        `msgpack:"id"`
	Wait  time.Duration `msgpack:"wait"`
	Local bool          `msgpack:"local"` // only those of the node that is asked
	// OnlyPresentQueue leaves out the replays for earlier queues of the name, which another tenant may have owned.
	OnlyPresentQueue bool `msgpack:"only_present_queue,omitempty"`
}

// SearchResultPart is a row of SearchMessages. The first row has the step's result in Found. Later rows have, in More, the rest of the last found
// message's body.
type SearchResultPart struct {
	Found selection.StepResult `msgpack:"found"`
	More  []byte               `msgpack:"more"`
}

// EachStep runs a search step by step, up to the queue's end or the selection's limit, and calls each with the result of every step. No
// request is open while each runs.
func EachStep(ctx context.Context, node Node, s selection.Search, each func(*selection.StepResult) error) error {
	request := SearchMessages
	if s.Removed != nil {
		request = SearchRemoved
	}
	for {
		var found *selection.StepResult
		err := request.Each(ctx, node, s, func(part SearchResultPart) error {
			if found == nil {
				found = &part.Found
			} else {
				last := found.Hits[len(found.Hits)-1].Content
				last.Body = append(last.Body, part.More...)
			}
			return nil
		})
		if err == nil {
			err = each(found)
		}
		if err != nil || found.Done {
			return err
		}
		s.Horizon, s.Select.After = found.Horizon, found.After // the next step continues where this one ended
		if found.Removed != nil {
			s.From = found.Removed.Next
		}
		if s.Select.Limit > 0 {
			s.Select.Limit -= len(found.Hits) + found.Tally.Messages
			if s.Select.Limit <= 0 {
				return nil
			}
		}
	}
}
