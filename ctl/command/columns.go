package command

import (
	"reflect"
	"slices"
	"strings"

	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// column is one column of a list command whose rows have type R.
type column[R any] struct {
	name   string
	value  func(R) any
	figure bool // the value may be unknown; see optionalColumn
}

// knownColumn returns a column whose value is always known.
func knownColumn[R any](name string, value func(R) any) column[R] {
	return column[R]{name: name, value: value}
}

// optionalColumn returns a column whose value may be unknown for a row, such as the message count of a queue that does not answer.
func optionalColumn[R any](name string, value func(R) any) column[R] {
	return column[R]{name: name, value: value, figure: true}
}

// exceptColumn returns the columns without the named one.
func exceptColumn[R any](table []column[R], name string) []column[R] {
	return slices.DeleteFunc(table, func(c column[R]) bool { return c.name == name })
}

// columnNames are the names of a list's columns, for its help.
func columnNames[R any](table []column[R]) string {
	names := make([]string, len(table))
	for i, c := range table {
		names[i] = c.name
	}
	slices.Sort(names)
	return "must be one of " + strings.Join(names, ", ")
}

// chooseColumns returns the columns that args name, or the default columns in standard if args is empty.
func chooseColumns[R any](table []column[R], args, standard []string) ([]column[R], error) {
	names := columns(args)
	if len(names) == 0 {
		names = standard
	}
	var chosen []column[R]
	var unknown []string
	for _, name := range names {
		i := slices.IndexFunc(table, func(c column[R]) bool { return c.name == name })
		if i < 0 {
			unknown = append(unknown, name)
			continue
		}
		chosen = append(chosen, table[i])
	}
	if len(unknown) > 0 {
		slices.Sort(unknown)
		return nil, badArguments("Info key(s) %s are not supported", strings.Join(unknown, ","))
	}
	return chosen, nil
}

// headers returns the names of the columns.
func headers[R any](chosen []column[R]) []string {
	names := make([]string, len(chosen))
	for i, c := range chosen {
		names[i] = c.name
	}
	return names
}

func values[R any](chosen []column[R], row R) []any {
	all := make([]any, len(chosen))
	for i, c := range chosen {
		all[i] = c.value(row)
	}
	return all
}

// printRows prints a list whose rows have all been fetched. whole selects how an empty list is printed, as RabbitMQ's tools differ in that;
// see format.NewRows.
func printRows[R any](c *call, chosen []column[R], all []R, whole bool) error {
	rows := c.rows(headers(chosen), whole)
	for _, row := range all {
		if err := rows.Row(values(chosen, row)); err != nil {
			return err
		}
	}
	return rows.Close()
}

// checkColumns returns a command's check function, which refuses unknown column names.
func checkColumns[R any](table []column[R]) func(*call) error {
	return func(c *call) error {
		_, err := chooseColumns(table, c.args, nil)
		return err
	}
}

// The functions below convert values of the admin protocol to the types that package format prints.

func pidValue(p info.PID) any {
	if p == (info.PID{}) {
		return nil
	}
	return format.PID(p)
}

func pidList(all []info.PID) format.List {
	list := make(format.List, len(all))
	for i, p := range all {
		list[i] = format.PID(p)
	}
	return list
}

func argumentTable(args info.Arguments) format.Table {
	table := make(format.Table, len(args))
	for i, a := range args {
		table[i] = format.Argument{Name: a.Name, Kind: string(a.Value.Kind), Value: fieldValue(a.Value)}
	}
	return table
}

func fieldValue(v info.Value) any {
	switch v.Kind {
	case info.KindBool:
		return v.Bool
	case info.KindFloat, info.KindDouble:
		return info.JSONNumber(v.Float)
	case info.KindTable:
		return argumentTable(v.Table)
	case info.KindArray:
		list := make(format.List, len(v.List))
		for i, e := range v.List {
			list[i] = fieldValue(e)
		}
		return list
	case info.KindLongStr, info.KindBinary:
		return v.Text
	case info.KindVoid:
		return nil
	}
	return v.Int
}

func textList(all []string) format.List {
	list := make(format.List, len(all))
	for i, s := range all {
		list[i] = s
	}
	return list
}

func discardsValue(d info.Discards) (counts format.Map) {
	fields := reflect.ValueOf(d)
	for i := range fields.NumField() {
		counts = append(counts, format.Pair{Name: fields.Type().Field(i).Tag.Get("json"), Value: fields.Field(i).Uint()})
	}
	return counts
}
