package declare

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// Arguments decodes a field table as the metadata keep it.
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

// rendered is a value's type by RabbitMQ's name, and the value as its refusals print it.
func rendered(v any) (kind, text string) {
	if v == nil {
		return "void", "undefined"
	}
	return field.TypeName(v), fmt.Sprint(v)
}

// The checks below give RabbitMQ's words for what is wrong with a value; "" is nothing.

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
		return unacceptable(v)
	case slices.Contains(words, s):
		return ""
	}
	return fault
}

func boolean(v any, _ door.Table) string {
	if _, ok := v.(bool); ok {
		return ""
	}
	return unacceptable(v)
}

func unacceptable(v any) string {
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
