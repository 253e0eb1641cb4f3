package check

import (
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/amqp"
	"warren/metadata/bounds"
	"warren/metadata/state"
)

// memoryPerQueue is the least memory that an empty queue takes on a node, in bytes.
const memoryPerQueue = 16 << 10

// sized turns an error of package bounds into a refusal.
func sized(err error) error {
	if err == nil {
		return nil
	}
	return admin.Errorf(admin.CodeValidation, "%v", err)
}

// checkSizes applies to an imported object the limits that AMQP and the proposer apply to a declared one.
func checkSizes(cmd state.Command) error {
	var name string
	var arguments []byte
	switch c := cmd.(type) {
	case *state.DeclareQueue:
		if name, arguments = c.Name, c.Arguments; state.IsHoldingQueue(name) {
			name = "" // longer than the name of its exchange, and no client declares it
		}
	case *state.DeclareExchange:
		name, arguments = c.Name, c.Arguments
	case *state.Bind:
		arguments = c.Binding.Arguments
	}
	for _, err := range []error{bounds.Bytes("the name", name, bounds.ShortName), amqp.CheckArguments(arguments), state.CheckSizes(cmd)} {
		if err != nil {
			return sized(err)
		}
	}
	return nil
}

// checkRoom refuses the whole import if its new queues would keep the nodes above their memory watermark even when empty.
func (c *checker) checkRoom() {
	var queues uint64
	for _, cmd := range c.out.Commands {
		if _, ok := cmd.(*state.DeclareQueue); ok {
			queues++
		}
	}
	most := c.o.Memory / memoryPerQueue * uint64(max(len(c.s.Nodes()), 1))
	if c.o.Memory == 0 || queues <= most {
		return
	}
	c.out.Commands = nil
	c.out.Report.Created = 0
	c.out.Report.Refused++
	c.note(admin.ImportRefused, fmt.Sprintf("%d new queues", queues), fmt.Sprintf("the nodes' memory is enough for %d at most", most),
		"give the nodes more memory, or raise vm_memory_high_watermark")
}
