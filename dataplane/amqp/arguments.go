package amqp

import (
	"fmt"
	"math"

	"warren/metadata/bounds"
)

// CheckArguments applies to an encoded table the limits that the server applies to the tables in a client's methods. It is for
// declarations that do not come through AMQP. No bytes are an empty table.
func CheckArguments(table []byte) error {
	if len(table) == 0 {
		return nil
	}
	d := decoder{b: table, arguments: true}
	d.table()
	return d.err
}

// checkArgument counts a value, and fails the decoder if there are too many or the value is not finite, which RabbitMQ refuses too.
// Message headers and stored tables are not checked.
func (d *decoder) checkArgument(v any) any {
	if !d.arguments {
		return v
	}
	if d.values++; d.values > bounds.ArgumentValues {
		d.fail(&bounds.Error{What: "the table", Unit: "values", Limit: bounds.ArgumentValues})
	}
	f, _ := v.(float64)
	if short, ok := v.(float32); ok {
		f = float64(short)
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		d.fail(fmt.Errorf("the table has the value %v; numbers must be finite", f))
	}
	return v
}
