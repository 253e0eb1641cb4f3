package declare

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// Arguments decodes a field table that is stored in the metadata.
func Arguments(b []byte) (door.Table, error) {
	if len(b) == 0 {
		return nil, nil
	}
	t, err := field.DecodeTable(b)
	if err != nil {
		return nil, fmt.Errorf("decode arguments from the metadata: %w", err)
	}
	return t, nil
}

// rendered returns RabbitMQ's name for a value's type, and the value as RabbitMQ's errors print it.
func rendered(v any) (kind, text string) {
	if v == nil {
		return "void", "undefined"
	}
	return field.TypeName(v), fmt.Sprint(v)
}

// The checks below validate the value of an argument. Each returns RabbitMQ's words for the fault, or "" if the value is valid.

// number returns the check for an integer from low to high. A value below low that is not negative is reported as zero.
func number(low, high int64) func(v any, _ door.Table) string {
	return func(v any, _ door.Table) string {
		n, ok := field.Integer(v)
		switch {
		case !ok:
			return notInteger(v)
		case n < 0:
			return fmt.Sprintf("{value_negative,%d}", n)
		case n < low:
			return fmt.Sprintf("{value_zero,%d}", n)
		case n > high:
			return fmt.Sprintf("{value_too_large,%d}", n)
		}
		return ""
	}
}

func notInteger(v any) string {
	kind, _ := rendered(v)
	return fmt.Sprintf(`"expected integer, got %s"`, kind)
}

func oneOf(v any, fault string, words ...string) string {
	s, ok := v.(string)
	switch {
	case !ok:
		return wrongTypeFault(v)
	case slices.Contains(words, s):
		return ""
	}
	return fault
}

func checkBool(v any, _ door.Table) string {
	if _, ok := v.(bool); ok {
		return ""
	}
	return wrongTypeFault(v)
}

func wrongTypeFault(v any) string {
	kind, _ := rendered(v)
	return fmt.Sprintf("{unacceptable_type,%s}", kind)
}

// erlangBinary is text as Erlang's format ~p prints it.
func erlangBinary(s string) string {
	if s == "" {
		return "<<>>"
	}
	var numbers []string
	printable := true
	for _, b := range []byte(s) {
		numbers = append(numbers, strconv.Itoa(int(b)))
		printable = printable && b >= ' ' && b < 0x7f
	}
	if !printable {
		return "<<" + strings.Join(numbers, ",") + ">>"
	}
	return "<<" + strconv.Quote(s) + ">>"
}
