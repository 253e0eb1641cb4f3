package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// muchWorse is the factor by which a ratio must have worsened to be listed. Runs of the same build can differ by less than that.
const muchWorse = 1.5

// pageRow is a table row that was parsed from a benchmark page. medians holds the figure of each cluster, by its title in headlineColumns.
type pageRow struct {
	name    string
	rate    bool // more is better
	medians map[string]float64
}

// pageRows reads the tables of a page that have a column for Warren.
func pageRows(page string) (all []pageRow) {
	var titles []string
	parent := ""
	for line := range strings.Lines(page) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if slices.Contains(cells, headlineColumns[0].title) {
			titles = cells
			continue
		}
		if len(cells) != len(titles) || cells[0] == "---" {
			continue
		}
		f := pageRow{name: cells[0], medians: map[string]float64{}}
		f.rate = titles[0] == "load" || strings.HasSuffix(f.name, "per second")
		if strings.HasPrefix(f.name, "…") {
			f.name = parent + " " + f.name
		} else {
			parent = f.name
		}
		for i, cell := range cells {
			first, _, _ := strings.Cut(cell, " ")
			if n, err := strconv.ParseFloat(strings.ReplaceAll(first, ",", ""), 64); err == nil && n > 0 {
				f.medians[titles[i]] = n
			}
		}
		all = append(all, f)
	}
	return all
}

// ratios returns Warren's figure divided by that of another cluster, in the old and in the new row. It uses the first other cluster that
// both rows have. Absolute figures cannot be compared, because machines differ too much.
func ratios(was, now pageRow) (before, after float64, other string) {
	warren := headlineColumns[0].title
	for _, c := range headlineColumns[1:] {
		if min(was.medians[warren], now.medians[warren], was.medians[c.title], now.medians[c.title]) > 0 {
			return was.medians[warren] / was.medians[c.title], now.medians[warren] / now.medians[c.title], c.title
		}
	}
	return 0, 0, ""
}

// Slower detects performance regressions between two benchmark pages in Markdown. It lists the rows in which Warren's ratio to another
// broker is much worse than on the documented page, and says how many could not be compared.
func Slower(documented, measured string) string {
	old, list := pageRows(documented), ""
	compared, worse, unknown := 0, 0, 0
	for _, now := range pageRows(measured) {
		var was pageRow
		if i := slices.IndexFunc(old, func(f pageRow) bool { return f.name == now.name }); i >= 0 {
			was = old[i]
		}
		before, after, other := ratios(was, now)
		if other == "" {
			unknown++
			continue
		}
		compared++
		if now.rate && after*muchWorse <= before || !now.rate && after >= before*muchWorse {
			worse++
			list += fmt.Sprintf("  %s: %.3g times the figure of %q; documented is %.3g\n", now.name, after, other, before)
		}
	}
	text := fmt.Sprintf("%d of %d ratios are worse than the documented ones by a factor of %.1f or more.\n%s",
		worse, compared, muchWorse, list)
	if unknown > 0 {
		text += fmt.Sprintf("%d figures were not compared, because this run or the documented one has no other broker "+
			"beside them.\n", unknown)
	}
	return text
}
