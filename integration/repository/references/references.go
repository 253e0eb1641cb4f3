// Package references finds references that lead nowhere.
//
// Comments cite pages as "metadata.md, Promotion" and rules as "R9"; pages link to each other and name packages, files and
// tests. Problems resolves all of them, so that whoever renames something learns what still uses the old name.
package references

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Tree is a repository: the content of its Go files and pages by path, and "" for every other file.
type Tree map[string]string

// Pages that comments cite by more than their name.
const (
	Design  = "docs/design/"
	Rules   = Design + "gm.md"
	Reports = "integration/field-reports.md"
)

// Problems returns one sentence for each reference that leads nowhere, with file and line.
func (f Tree) Problems() (out []string) {
	pages := map[string]*page{}
	tests := map[string]bool{}
	for name, text := range f {
		if strings.HasSuffix(name, ".md") {
			pages[name] = readPage(text)
		}
		if strings.HasSuffix(name, "_test.go") {
			for _, m := range declaredTest.FindAllStringSubmatch(text, -1) {
				tests[m[1]] = true
			}
		}
	}
	c := checker{files: f, pages: pages, tests: tests, dirs: f.dirs()}
	for _, name := range slices.Sorted(maps.Keys(f)) {
		switch path.Ext(name) {
		case ".go":
			c.source(name)
		case ".md":
			c.page(name)
		}
	}
	return c.found
}

func (f Tree) dirs() map[string]bool {
	dirs := map[string]bool{".": true}
	for name := range f {
		for d := path.Dir(name); !dirs[d]; d = path.Dir(d) {
			dirs[d] = true
		}
	}
	return dirs
}

// page is what can be referred to on a page.
type page struct {
	headings []string
	anchors  map[string]bool
	terms    []string // what a paragraph, an item or a row of a table begins with, in bold or as code
}

var (
	declaredTest = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	heading      = regexp.MustCompile(`^#{1,6} +(.*)$`)
	term         = regexp.MustCompile("^(?:[-*] |\\d+\\. |\\| )?(?:\\*\\*([^*]+)\\*\\*|`([^`]+)`)")
	notInAnchor  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	inWord       = regexp.MustCompile(`^\w`)
)

func readPage(text string) *page {
	p := &page{anchors: map[string]bool{}}
	for _, line := range prose(text) {
		if m := heading.FindStringSubmatch(line.text); m != nil {
			p.headings = append(p.headings, m[1])
			p.anchors[strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
		} else if m := term.FindStringSubmatch(line.text); m != nil {
			p.terms = append(p.terms, strings.TrimRight(m[1]+m[2], ".:"))
		}
	}
	return p
}

// begins tells whether text begins with a heading or a term of the page.
func (p *page) begins(text string) bool {
	text = strings.ToLower(strings.TrimLeft(text, `"`))
	return slices.ContainsFunc(slices.Concat(p.headings, p.terms), func(name string) bool {
		rest, ok := strings.CutPrefix(text, strings.ToLower(name))
		return ok && !inWord.MatchString(rest)
	})
}

// defines tells whether the page has that rule, as "### R9 Joining" or "**I1 Agreement.**".
func (p *page) defines(rule string) bool {
	return p != nil && slices.ContainsFunc(slices.Concat(p.headings, p.terms), func(name string) bool { return strings.HasPrefix(name, rule+" ") })
}

// line is one line of a page or of a comment; next is the comment's next line.
type line struct {
	number     int
	text, next string
}

// prose are the lines of a page outside of code blocks.
func prose(text string) (lines []line) {
	number, code := 0, false
	for l := range strings.Lines(text) {
		number++
		l = strings.TrimSpace(l)
		if strings.HasPrefix(l, "```") {
			code = !code
		} else if !code {
			lines = append(lines, line{number: number, text: l})
		}
	}
	return lines
}

var comment = regexp.MustCompile(`(?:^|[\t ])//(.*)$`)

// comments are the comments of a Go file.
func comments(text string) (lines []line) {
	number := 0
	for l := range strings.Lines(text) {
		number++
		m := comment.FindStringSubmatch(strings.TrimSuffix(l, "\n"))
		if m == nil {
			continue
		}
		if n := len(lines); n > 0 && lines[n-1].number == number-1 {
			lines[n-1].next = strings.TrimSpace(m[1])
		}
		lines = append(lines, line{number: number, text: m[1]})
	}
	return lines
}

type checker struct {
	files Tree
	pages map[string]*page
	tests map[string]bool
	dirs  map[string]bool
	found []string
}

func (c *checker) report(file string, line int, problem string, args ...any) {
	c.found = append(c.found, fmt.Sprintf("%s:%d: ", file, line)+fmt.Sprintf(problem, args...))
}

var (
	pageName  = regexp.MustCompile(`[\w./-]*[\w-]\.md\b`)
	rule      = regexp.MustCompile(`\b[RI][1-9]\d?\b`)
	reportID  = regexp.MustCompile(`\bB\d\d\b`)
	elsewhere = regexp.MustCompile(`\breference [A-Z]\d+\b`)
)

// source checks the comments of a Go file.
func (c *checker) source(file string) {
	for _, l := range comments(c.files[file]) {
		for _, m := range pageName.FindAllStringIndex(l.text, -1) {
			c.citation(file, l.number, l.text[m[0]:m[1]], l.text[m[1]:]+" "+l.next) // the name of a section may be wrapped
		}
		c.rules(file, l)
		if strings.HasPrefix(file, "integration/") || strings.Contains(l.text, "ield report") {
			for _, r := range reportID.FindAllString(l.text, -1) {
				if !strings.Contains(c.files[Reports], "| "+r+" |") {
					c.report(file, l.number, "%s is no entry of %s", r, Reports)
				}
			}
		}
		if r := elsewhere.FindString(l.text); r != "" {
			c.report(file, l.number, "%q is not in the repository: say what RabbitMQ does instead", r)
		}
	}
}

func (c *checker) rules(file string, l line) {
	for _, r := range rule.FindAllString(l.text, -1) {
		if !c.pages[Rules].defines(r) {
			c.report(file, l.number, "%s is no rule of %s: cite the rule by the name that it has now", r, Rules)
		}
	}
}

// citation checks a page that a comment names; rest is what follows the name. A comma after a page of the design introduces a section.
func (c *checker) citation(file string, line int, name, rest string) {
	found := ""
	for _, dir := range []string{path.Dir(file), ".", "docs", Design} {
		if at := path.Join(dir, strings.TrimPrefix(name, "design/")); c.pages[at] != nil {
			found = at
		}
	}
	if found == "" {
		c.report(file, line, "there is no page %s: cite the page by the name that it has now", name)
		return
	}
	section, ok := strings.CutPrefix(rest, ", ")
	if !ok || !strings.HasPrefix(found, Design) || c.pages[found].begins(section) {
		return
	}
	if next := pageName.FindStringIndex(section); next != nil && next[0] == 0 {
		return // a list of pages
	}
	c.report(file, line, "%s has no section or term %.30q…, which is cited as \"%s, …\". It has: %s",
		found, section, name, strings.Join(c.pages[found].headings, " · "))
}

var (
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)|(?:src|href|srcset)="([^"]+)"`)
	quoted   = regexp.MustCompile("`([^`]+)`")
	repoPath = regexp.MustCompile(`^(?:metadata|dataplane|ctl|bench|integration|packaging|docs)/[\w./-]+$`)
	testName = regexp.MustCompile(`^Test\w+$`)
)

// page checks links, rules, and the names of packages, files and tests.
func (c *checker) page(file string) {
	for _, l := range prose(c.files[file]) {
		for _, m := range link.FindAllStringSubmatch(quoted.ReplaceAllString(l.text, ""), -1) {
			c.link(file, l.number, m[1]+m[2])
		}
		for _, m := range quoted.FindAllStringSubmatch(l.text, -1) {
			name := strings.TrimSuffix(m[1], "/")
			if repoPath.MatchString(name) && !c.exists(name) {
				c.report(file, l.number, "there is no %s: write the name that the package or file has now", name)
			}
			if testName.MatchString(name) && !c.tests[name] {
				c.report(file, l.number, "there is no test %s: name the test that shows this now", name)
			}
		}
		if strings.HasPrefix(file, Design) {
			c.rules(file, l)
		}
	}
}

func (c *checker) exists(name string) bool {
	_, ok := c.files[name]
	return ok || c.dirs[name]
}

func (c *checker) link(file string, line int, to string) {
	if strings.Contains(to, "://") || strings.HasPrefix(to, "mailto:") {
		return
	}
	name, anchor, anchored := strings.Cut(to, "#")
	at := file
	if name != "" {
		at = path.Join(path.Dir(file), name)
	}
	if !c.exists(at) {
		c.report(file, line, "the link to %s leads nowhere: there is no %s", to, at)
		return
	}
	if p := c.pages[at]; anchored && (p == nil || !p.anchors[anchor]) {
		c.report(file, line, "the link to %s leads nowhere: %s has no heading #%s", to, at, anchor)
	}
}
