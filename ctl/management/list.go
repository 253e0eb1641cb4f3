package management

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/metadata/bounds"
	"warren/metadata/policy"
)

// Limits of pages.
const (
	usualPageSize   = 100
	largestPageSize = 500
	filterTimeout   = time.Second // for a regular expression over a whole list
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
	// sample, if not nil, returns the rows with samples, or nothing if the request asks for none.
	sample func([]T) ([]any, error)
	// missing says in a sentence which rows the list may lack; "" if none.
	missing string
}

// page is a part of a list.
type page struct {
	FilteredCount int `json:"filtered_count"`
	ItemCount     int `json:"item_count"`
	Items         any `json:"items"`
	Page          int `json:"page"`
	PageCount     int `json:"page_count"`
	PageSize      int `json:"page_size"`
	TotalCount    int `json:"total_count"`

	Incomplete string `json:"warren_incomplete,omitempty"`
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
	total := len(l.all)
	number, size, err := pageNumbers(q)
	if err == nil {
		err = l.filter(ctx, q.Get("name"), q.Get("use_regex") == "true")
	}
	if err == nil {
		err = l.sort(q)
	}
	if err != nil {
		return nil, nil, err
	}
	first := min(number-1, len(l.all)) * size // a huge page number must not overflow
	if first >= len(l.all) && number > 1 {
		return nil, nil, &fault{status: http.StatusBadRequest, kind: "page_out_of_range",
			reason: fmt.Sprintf("Page out of range, page: %d page size: %d, len: %d", number, size, len(l.all))}
	}
	rows := l.all[first:min(first+size, len(l.all))]
	return rows, &page{
		FilteredCount: len(l.all), ItemCount: len(rows), Page: number, PageCount: (len(l.all) + size - 1) / size, PageSize: size, TotalCount: total,
	}, nil
}

// items returns rows as they are answered: a list that is never null.
func (l *list[T]) items(rows []T, columns [][]string) (any, error) {
	var sampled []any
	if l.sample != nil {
		var err error
		if sampled, err = l.sample(rows); err != nil {
			return nil, err
		}
	}
	if len(columns) == 0 {
		if sampled != nil {
			return sampled, nil
		}
		return append([]T{}, rows...), nil
	}
	cut := make([]map[string]any, len(rows))
	for i := range rows {
		if sampled != nil {
			cut[i] = only(sampled[i], columns)
		} else {
			cut[i] = only(&rows[i], columns)
		}
	}
	return cut, nil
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

func pageNumbers(q url.Values) (number, size int, err error) {
	number, err = strconv.Atoi(q.Get("page"))
	size = usualPageSize
	if text := q.Get("page_size"); text != "" && err == nil {
		size, err = strconv.Atoi(text)
	}
	if err != nil {
		return 0, 0, badRequest("Pagination parameters are invalid")
	}
	if number < 1 || size < 1 || size > largestPageSize {
		return 0, 0, &fault{status: http.StatusBadRequest, kind: "invalid_pagination_parameters",
			reason: fmt.Sprintf("Invalid pagination parameters: page number %d, page size %d", number, size)}
	}
	return number, size, nil
}

// filter keeps the rows whose name has the text in it, or matches the expression; case does not matter.
func (l *list[T]) filter(ctx context.Context, name string, expression bool) error {
	if name == "" {
		return nil
	}
	keep := func(s string) (bool, error) { return strings.Contains(strings.ToLower(s), strings.ToLower(name)), nil }
	if expression {
		m, err := policy.NewMatcher("(?i)" + name)
		if err != nil {
			return badRequest("name is not a regular expression: %q", name)
		}
		keep = m.Match
	}
	var kept []T
	began := time.Now()
	for i := range l.all {
		if err := ctx.Err(); err != nil {
			return err
		}
		if expression && time.Since(began) > filterTimeout {
			return badRequest("matching all names takes more than %v; simplify the regular expression", filterTimeout)
		}
		ok, err := keep(l.name(&l.all[i]))
		if !ok && err == nil && l.alias != nil && l.alias(&l.all[i]) != "" {
			alias := l.alias(&l.all[i])
			if expression { // the memory of a match is bounded only for names of that length
				alias = alias[:min(len(alias), bounds.ShortName)]
			}
			ok, err = keep(alias)
		}
		if err != nil { // it would be as slow for every other name
			return badRequest("%v", err)
		}
		if ok {
			kept = append(kept, l.all[i])
		}
	}
	l.all = kept
	return nil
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
			l.all = slices.Clone(l.all)
			slices.Reverse(l.all)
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
	type keyed struct {
		key rank
		row int
	}
	keys := make([]keyed, len(l.all))
	for i := range l.all {
		key, _ := lookup(&l.all[i], path)
		keys[i] = keyed{rankOf(key), i}
	}
	slices.SortFunc(keys, func(a, b keyed) int {
		usual := a.row - b.row
		if reverse {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.key.number, b.key.number), strings.Compare(a.key.text, b.key.text), usual)
	})
	sorted := make([]T, len(keys))
	for i, k := range keys {
		sorted[i] = l.all[k.row]
	}
	l.all = sorted
	return nil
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
