package why

import (
	"strings"

	"warren/dataplane/base/info"
)

// Warning words an effect of a change that has been made, with the command that brings the messages back. An effect without such a
// command gets its remedy instead, unless that comes too late. node is the node that the command is to ask, or empty.
func Warning(e info.Effect, node string) string {
	if e.Undo == "" && e.Kind == info.EffectDeletes { // the remedy says what to do before the deletion
		return e.String()
	}
	if e.Undo == "" {
		return e.WithRemedy(e.String())
	}
	options, queue := " --vhost "+Quote(e.VHost), "QUEUE"
	if e.Since != "" {
		options = " --since " + Quote(e.Since) + options
	}
	if node != "" {
		options = " -n " + Quote(node) + options
	}
	if len(e.Objects) == 1 {
		queue = Quote(e.Objects[0].Name)
	}
	if strings.HasPrefix(strings.TrimPrefix(queue, "'"), "-") {
		queue = "-- " + queue
	}
	switch e.Undo {
	case info.UndoReplay:
		return e.String() + ". To get the messages back, remove the cause, and run: warren messages replay --removed maxlen" + options + " " + queue
	case info.UndoReplayExpired:
		return e.String() + ". To get the messages back, remove the cause, and run: warren messages replay --removed expired" + options + " " + queue
	case info.UndoUndelete:
		return e.String() + ". To get the persistent messages back, run: rabbitmqctl undelete" + options + " " + queue
	}
	return e.String() + ". To get the persistent messages back, run: rabbitmqctl undelete" + options
}
