package declare

import (
	"warren/dataplane/message/field"
	"warren/metadata/base/bounds"
)

// CheckLimits checks the encoded arguments that a queue is about to get against the limits for new input. It sees what the broker has
// added to them, so that an export of the queue can be imported again. Queues that exist, or come from a backup, are not checked.
func CheckLimits(arguments []byte) error {
	if err := field.CheckArguments(arguments); err != nil {
		return err
	}
	args, err := Arguments(arguments)
	if err != nil {
		return err
	}
	key, _ := args["x-dead-letter-routing-key"].(string)
	return bounds.CheckLength("the dead letter routing key", key, bounds.MaxShortName)
}
