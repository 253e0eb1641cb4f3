package management

import (
	"context"
	"net/url"
	"slices"
	"strings"
)

// list is the result of an endpoint that returns a list. Its answer method applies the query's filter, order, pagination and columns, and
// computes expensive fields only where they are needed.
type list[T any] struct {
	all   []T             // the rows, in their default order
	name  func(*T) string // the text that ?name= filters by; nil: no pagination
	alias func(*T) string // a second text that ?name= may match; may be nil
	keep  func(*T) bool   // a further filter; may be nil
	// complete, if not nil, fills in the expensive fields, and known lists the fields that are set without it. It is called only for the
	// returned rows, unless the list is sorted by an expensive field.
	complete func([]T) error
	known    []string
	// extend, if not nil, fills in the field named extension, for the rows of the answer and only if columns names it.
	extend    func([]T) error
	extension string
	// sample, if not nil, returns the rows with their time series added, or nil if the request asks for none.
	sample func([]T) ([]any, error)
	// missing says in a sentence which rows the list may lack; "" if none.
	missing string
}

// queryShaped is a result, such as a list, whose response depends on the query parameters.
type queryShaped interface {
	answer(ctx context.Context, q url.Values) (any, error)
}

// possiblyIncomplete is a result that may lack rows. incompleteReason says in a sentence what is missing, or returns "".
type possiblyIncomplete interface{ incompleteReason() string }

// incompleteReason implements possiblyIncomplete.
func (l list[T]) incompleteReason() string { return l.missing }

// answer implements queryShaped.
func (l list[T]) answer(ctx context.Context, q url.Values) (any, error) {
	columns := splitColumns(q.Get("columns"))
	rows, paged, err := l.selectRows(ctx, q)
	if err != nil {
		return nil, err
	}
	if l.complete != nil && l.showsExpensiveFields(columns) {
		if err := l.complete(rows); err != nil {
			return nil, err
		}
	}
	items, err := l.items(rows, columns)
	if err != nil || paged == nil {
		return items, err
	}
	paged.Items, paged.Incomplete = items, l.missing
	return *paged, nil
}

// selectRows filters, sorts and paginates the rows. If the request asks for a page, it also returns that page's counts, without its items.
func (l *list[T]) selectRows(ctx context.Context, q url.Values) ([]T, *page, error) {
	total := len(l.all)
	if l.keep != nil {
		l.all = slices.DeleteFunc(l.all, func(row T) bool { return !l.keep(&row) })
	}
	if l.name == nil || q.Get("page") == "" {
		err := l.sort(q)
		return l.all, nil, err
	}
	p, err := pageOf(q, total)
	if err == nil {
		err = l.filter(ctx, q)
	}
	if err == nil {
		err = l.sort(q)
	}
	if err != nil {
		return nil, nil, err
	}
	first, err := p.place(len(l.all))
	return l.all[first : first+p.ItemCount], p, err
}

// items returns the rows in their final form, with samples and reduced to columns. The result never encodes as null.
func (l *list[T]) items(rows []T, columns [][]string) (any, error) {
	if l.extend != nil && slices.ContainsFunc(columns, func(path []string) bool { return path[0] == l.extension }) {
		if err := l.extend(rows); err != nil {
			return nil, err
		}
	}
	var sampled []any
	if l.sample != nil {
		var err error
		if sampled, err = l.sample(rows); err != nil {
			return nil, err
		}
	}
	switch {
	case len(columns) > 0 && sampled != nil:
		return projectRows(len(sampled), func(i int) any { return sampled[i] }, columns), nil
	case len(columns) > 0:
		return projectRows(len(rows), func(i int) any { return &rows[i] }, columns), nil
	case sampled != nil:
		return sampled, nil
	}
	return append([]T{}, rows...), nil
}

func (l *list[T]) isExpensiveField(path []string) bool { return !slices.Contains(l.known, path[0]) }

func (l *list[T]) showsExpensiveFields(columns [][]string) bool {
	return len(columns) == 0 || slices.ContainsFunc(columns, l.isExpensiveField)
}

// needsAllRowsComplete reports whether the response needs the expensive fields of every row. It is then cheaper to fetch the rows complete in the
// first place.
func (l *list[T]) needsAllRowsComplete(q url.Values) bool {
	sorts := q.Get("sort") != "" && l.isExpensiveField(strings.Split(q.Get("sort"), "."))
	if q.Get("page") != "" {
		return sorts && q.Get("name") == ""
	}
	return sorts || l.showsExpensiveFields(splitColumns(q.Get("columns")))
}

// filter keeps the rows that match ?name=.
func (l *list[T]) filter(ctx context.Context, q url.Values) error {
	if q.Get("name") == "" {
		return nil
	}
	kept, err := rowsMatchingName(ctx, q, len(l.all), func(i int) (name, alias string) {
		if l.alias != nil {
			alias = l.alias(&l.all[i])
		}
		return l.name(&l.all[i]), alias
	})
	l.take(kept)
	return err
}

// sort orders the rows by ?sort=. If that is an expensive field, it completes all rows first.
func (l *list[T]) sort(q url.Values) error {
	reverse, err := queryFlag(q, "sort_reverse")
	if err != nil {
		return err
	}
	by := q.Get("sort")
	if by == "" {
		if reverse {
			l.take(reversedRows(len(l.all)))
		}
		return nil
	}
	path := strings.Split(by, ".")
	if l.complete != nil && l.isExpensiveField(path) {
		if err := l.complete(l.all); err != nil {
			return err
		}
		l.complete = nil
	}
	l.take(sortedRows(len(l.all), func(i int) any { return &l.all[i] }, path, reverse))
	return nil
}

// take replaces the rows with those at the given indexes, in that order.
func (l *list[T]) take(numbers []int) {
	taken := make([]T, len(numbers))
	for i, n := range numbers {
		taken[i] = l.all[n]
	}
	l.all = taken
}

// queryFlag reads a parameter that is true or false.
func queryFlag(q url.Values, key string) (bool, error) {
	switch text := q.Get(key); text {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	default:
		return false, badRequest("%s must be true or false, not %q", key, text)
	}
}
