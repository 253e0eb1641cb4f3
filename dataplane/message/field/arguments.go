package field

import (
	"errors"
	"fmt"
	"math"

	"warren/metadata/base/bounds"
)

// CheckArguments checks an encoded table against the limits for the tables in a client's methods. It is for declarations that do not come
// through AMQP 0-9-1. An empty slice counts as an empty table.
func CheckArguments(table []byte) error {
	if len(table) == 0 {
		return nil
	}
	d := Decoder{Rest: table, Arguments: true}
	d.Table()
	return d.Err
}

// checkArgument counts a value, and fails the decoder if there are too many or the value is not finite, which RabbitMQ refuses too.
// Message headers and stored tables are not checked.
func (d *Decoder) checkArgument(v any) any {
	if !d.Arguments {
		return v
	}
	d.values++
	if d.values > bounds.MaxArgumentValues {
		d.Fail(&bounds.Error{What: "the table", Unit: "values", Limit: bounds.MaxArgumentValues})
	}
	f, _ := v.(float64)
	if short, ok := v.(float32); ok {
		f = float64(short)
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		d.Fail(fmt.Errorf("the table has the value %v; numbers must be finite", f))
	}
	return v
}

// ErrUnsendable is wrapped by errors about a name or a message that the protocol cannot carry. Such an error does not close the channel.
var ErrUnsendable = errors.New("it cannot be sent")

// CheckShort returns ErrUnsendable if a name is too long for a short string, or args cannot be encoded. The encoder would silently truncate
// or omit them.
func CheckShort(args Table, names ...string) error {
	for _, name := range names {
		if len(name) > math.MaxUint8 {
			return fmt.Errorf("%w: a name, routing key or property has more than 255 bytes", ErrUnsendable)
		}
	}
	if len(args) > 0 {
		if _, err := AppendTable(nil, args); err != nil {
			return fmt.Errorf("%w: %w", ErrUnsendable, err)
		}
	}
	return nil
}
