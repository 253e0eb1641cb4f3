package check

import (
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/broker/declare"
	"warren/dataplane/message/field"
	"warren/metadata/base/bounds"
	"warren/metadata/state"
)

// The least memory that an empty queue, and a virtual host with its exchanges, take on a node, in bytes.
const (
	memoryPerQueue = 16 << 10
	memoryPerVhost = 4 << 10
)

// sizeError turns an error of package bounds into a refusal.
func sizeError(err error) error {
	if err == nil {
		return nil
	}
	return admin.Errorf(admin.CodeValidation, "%v", err)
}

// checkSizes applies to an imported object the size limits that a client's declaration is subject to, in AMQP and when it is proposed to
// the metadata.
func checkSizes(cmd state.Command) error {
	var name string
	var ofArguments error
	switch c := cmd.(type) {
	case *state.DeclareQueue:
		name, ofArguments = c.Name, declare.CheckLimits(c.Arguments)
		if state.IsHoldingQueue(name) {
			name = "" // a holding queue's name is longer than its exchange's, and no client declares it
		}
	case *state.DeclareExchange:
		name, ofArguments = c.Name, field.CheckArguments(c.Arguments)
	case *state.Bind:
		ofArguments = field.CheckArguments(c.Binding.Arguments)
	}
	for _, err := range []error{bounds.CheckLength("the name", name, bounds.MaxShortName), ofArguments, state.CheckSizes(cmd)} {
		if err != nil {
			return sizeError(err)
		}
	}
	return nil
}

// memoryOf is the least memory that a new object takes on each node for as long as it exists. A queue counts as a single copy, averaged
// over the nodes.
func (c *checker) memoryOf(cmd state.Command) uint64 {
	switch cmd.(type) {
	case *state.DeclareQueue:
		return memoryPerQueue / uint64(max(len(c.s.Nodes()), 1))
	case *state.PutVhost, *state.AddVhost:
		return memoryPerVhost
	}
	return 0
}

// leastMemory returns a lower bound for the memory that a file's new objects need, assuming that the file also names all existing queues
// and virtual hosts. It is far cheaper than trying the entries.
func (c *checker) leastMemory(all []admin.Definition) uint64 {
	queues, vhosts := -c.s.QueueCount(), -len(c.s.Vhosts())
	for _, d := range all {
		switch d.Section {
		case admin.SectionQueues:
			queues++
		case admin.SectionVHosts:
			vhosts++
		}
	}
	return uint64(max(queues, 0))*c.memoryOf(&state.DeclareQueue{}) + uint64(max(vhosts, 0))*c.memoryOf(&state.AddVhost{})
}

// noRoomResult is the result of an import whose new objects would keep the nodes above their memory watermark even when empty. It is refused
// whole, also with Options.SkipRefused.
func noRoomResult(memory uint64) Result {
	line := admin.ImportLine{
		Outcome: admin.ImportRefused, Subject: "the file",
		Reason: fmt.Sprintf("its new queues and vhosts need more than %d MiB of memory on each node", memory>>20),
		Remedy: "give the nodes more memory, or raise vm_memory_high_watermark",
	}
	return Result{Report: admin.ImportReport{Refused: 1, Lines: []admin.ImportLine{line}}, NoRoom: true}
}
