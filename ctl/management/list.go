package management

import (
	"context"
	"net/url"
	"slices"
	"strings"
)

// list is the answer of an endpoint that lists: it is ordered, and cut into pages if the request asks for one.
type list[T any] struct {
	all   []T             // in their usual order
	name  func(*T) string // what a page may be chosen by; nil: the endpoint has no pages
	alias func(*T) string // a second name that a page may be chosen by; may be nil
	// complete, if not nil, fills in what is costly. It is called for the rows of the answer only, unless the order depends on a field
	// that it fills in. known are the fields that it does not fill in.
	complete func([]T) error
	known    []string
	// extend, if not nil, fills in the field named extension, for the rows of the answer and only if columns names it.
	extend    func([]T) error
	extension string
	// sample, if not nil, returns the rows with samples, or nothing if the request asks for none.
	sample func([]T) ([]any, error)
	// missing says in a sentence which rows the list may lack; "" if none.
	missing string
}

// answerable is a result that depends on the query: a list.
type answerable interface {
	answer(ctx context.Context, q url.Values) (any, error)
}

// lacking is a result that may say in a sentence what is missing from it.
type lacking interface{ lacks() string }

// lacks implements lacking.
func (l list[T]) lacks() string { return l.missing }

// answer implements answerable.
func (l list[T]) answer(ctx context.Context, q url.Values) (any, error) {
	columns := splitColumns(q.Get("columns"))
	rows, paged, err := l.choose(ctx, q)
	if err != nil {
		return nil, err
	}
	if l.complete != nil && l.showsCostly(columns) {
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

// choose returns the rows that a request asks for, in its order. If it asks for a page, that is returned too, without its items.
func (l *list[T]) choose(ctx context.Context, q url.Values) ([]T, *page, error) {
	if l.name == nil || q.Get("page") == "" {
		err := l.sort(q)
		return l.all, nil, err
	}
	p, err := pageOf(q, len(l.all))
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

// items returns rows as they are answered: a list that is never null.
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
		return cutRows(len(sampled), func(i int) any { return sampled[i] }, columns), nil
	case len(columns) > 0:
		return cutRows(len(rows), func(i int) any { return &rows[i] }, columns), nil
	case sampled != nil:
		return sampled, nil
	}
	return append([]T{}, rows...), nil
}

func (l *list[T]) costly(path []string) bool { return !slices.Contains(l.known, path[0]) }

func (l *list[T]) showsCostly(columns [][]string) bool {
	return len(columns) == 0 || slices.ContainsFunc(columns, l.costly)
}

// completesAll says whether the answer needs what is costly of every row. Then it is cheaper to make the rows complete at once.
func (l *list[T]) completesAll(q url.Values) bool {
	sorts := q.Get("sort") != "" && l.costly(strings.Split(q.Get("sort"), "."))
	if q.Get("page") != "" {
		return sorts && q.Get("name") == ""
	}
	return sorts || l.showsCostly(splitColumns(q.Get("columns")))
}

// filter keeps the rows that the request names.
func (l *list[T]) filter(ctx context.Context, q url.Values) error {
	if q.Get("name") == "" {
		return nil
	}
	kept, err := namedRows(ctx, q, len(l.all), func(i int) (name, alias string) {
		if l.alias != nil {
			alias = l.alias(&l.all[i])
		}
		return l.name(&l.all[i]), alias
	})
	l.take(kept)
	return err
}

// sort orders the rows by a field, completed if the field asks for it.
func (l *list[T]) sort(q url.Values) error {
	reverse, err := flagOf(q, "sort_reverse")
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
	if l.complete != nil && l.costly(path) {
		if err := l.complete(l.all); err != nil {
			return err
		}
		l.complete = nil
	}
	l.take(sortedRows(len(l.all), func(i int) any { return &l.all[i] }, path, reverse))
	return nil
}

// take keeps a copy of the rows with these numbers, in this order.
func (l *list[T]) take(numbers []int) {
	taken := make([]T, len(numbers))
	for i, n := range numbers {
		taken[i] = l.all[n]
	}
	l.all = taken
}

// flagOf reads a parameter that is true or false.
func flagOf(q url.Values, key string) (bool, error) {
	switch text := q.Get(key); text {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	default:
		return false, badRequest("%s must be true or false, not %q", key, text)
	}
}
