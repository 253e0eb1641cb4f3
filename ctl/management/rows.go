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

	"warren/metadata/base/bounds"
	"warren/metadata/policy"
)

// This file filters, sorts and paginates lists. Its functions work on row indexes, so that they are compiled once instead of for each type
// of row.

// Limits of pages.
const (
	defaultPageSize = 100
	largestPageSize = 500
	filterTimeout   = time.Second // for a regular expression over a whole list
)

// page is a paginated response, in RabbitMQ's format.
type page struct {
	FilteredCount int `json:"filtered_count"`
	ItemCount     int `json:"item_count"`
	Items         any `json:"items"`
	Page          int `json:"page"`
	PageCount     int `json:"page_count"`
	PageSize      int `json:"page_size"`
	TotalCount    int `json:"total_count"`

	Incomplete string `json:"warren_incomplete,omitempty"` // says which rows may be missing
}

// pageOf parses ?page= and ?page_size=. total is the number of rows before filtering.
func pageOf(q url.Values, total int) (*page, error) {
	number, err := strconv.Atoi(q.Get("page"))
	size := defaultPageSize
	if text := q.Get("page_size"); text != "" && err == nil {
		size, err = strconv.Atoi(text)
	}
	if err != nil {
		return nil, badRequest("Pagination parameters are invalid")
	}
	if number < 1 || size < 1 || size > largestPageSize {
		return nil, &fault{status: http.StatusBadRequest, kind: "invalid_pagination_parameters",
			reason: fmt.Sprintf("Invalid pagination parameters: page number %d, page size %d", number, size)}
	}
	return &page{Page: number, PageSize: size, TotalCount: total}, nil
}

// place sets the page's counts, given the number of rows that the filter has kept, and returns the index of the page's first row.
func (p *page) place(kept int) (first int, _ error) {
	first = min(p.Page-1, kept) * p.PageSize // a huge page number must not overflow
	if first >= kept && p.Page > 1 {
		return 0, &fault{status: http.StatusBadRequest, kind: "page_out_of_range",
			reason: fmt.Sprintf("Page out of range, page: %d page size: %d, len: %d", p.Page, p.PageSize, kept)}
	}
	p.FilteredCount, p.ItemCount, p.PageCount = kept, min(p.PageSize, kept-first), (kept+p.PageSize-1)/p.PageSize
	return first, nil
}

// rowsMatchingName returns the indexes of the rows whose name or alias contains ?name=, or with ?use_regex=true matches it. Case is ignored.
func rowsMatchingName(ctx context.Context, q url.Values, rows int, names func(row int) (name, alias string)) (kept []int, _ error) {
	text, expression := q.Get("name"), q.Get("use_regex") == "true"
	keep := func(s string) (bool, error) { return strings.Contains(strings.ToLower(s), strings.ToLower(text)), nil }
	if expression {
		m, err := policy.NewMatcher("(?i)" + text)
		if err != nil {
			return nil, badRequest("name is not a regular expression: %q", text)
		}
		keep = m.Match
	}
	began := time.Now()
	for i := range rows {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if expression && time.Since(began) > filterTimeout {
			return nil, badRequest("matching all names takes more than %v; simplify the regular expression", filterTimeout)
		}
		name, alias := names(i)
		ok, err := keep(name)
		if !ok && err == nil && alias != "" {
			if expression { // matching needs bounded memory only up to this length
				alias = alias[:min(len(alias), bounds.MaxShortName)]
			}
			ok, err = keep(alias)
		}
		if err != nil { // the expression would be too slow for the other names too
			return nil, badRequest("%v", err)
		}
		if ok {
			kept = append(kept, i)
		}
	}
	return kept, nil
}

func reversedRows(rows int) []int {
	order := make([]int, rows)
	for i := range order {
		order[i] = rows - 1 - i
	}
	return order
}

// sortedRows returns the row indexes ordered by the field at path. Equal rows keep their original order.
func sortedRows(rows int, row func(int) any, path []string, reverse bool) []int {
	order, keys := make([]int, rows), make([]sortKey, rows)
	for i := range rows {
		key, _ := lookup(row(i), path)
		order[i], keys[i] = i, sortKeyOf(key)
	}
	slices.SortFunc(order, func(a, b int) int {
		usual := a - b
		if reverse {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(keys[a].number, keys[b].number), strings.Compare(keys[a].text, keys[b].text), usual)
	})
	return order
}

// projectRows returns only some columns of each row.
func projectRows(rows int, row func(int) any, columns [][]string) []map[string]any {
	cut := make([]map[string]any, rows)
	for i := range rows {
		cut[i] = selectColumns(row(i), columns)
	}
	return cut
}
