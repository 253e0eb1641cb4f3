package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// LDAPQuery is a query in the language of RabbitMQ's LDAP plugin. The meaning of Texts and Parts depends on Kind.
type LDAPQuery struct {
	Kind  string
	Texts []string
	Parts []LDAPQuery
}

// Kinds of queries that are true or false.
const (
	QueryConstant      = "constant"        // Texts: true or false
	QueryExists        = "exists"          // Texts: a DN
	QueryInGroup       = "in_group"        // Texts: a DN, the attribute of members
	QueryInNestedGroup = "in_group_nested" // Texts: a DN, the attribute of members, the scope
	QueryNot           = "not"             // Parts: one query
	QueryAnd           = "and"             // Parts: queries
	QueryOr            = "or"              // Parts: queries
	QueryFor           = "for"             // Parts: cases, each with a variable and a value in Texts, and a query in Parts
	QueryEquals        = "equals"          // Parts: two queries for texts
	QueryMatch         = "match"           // Parts: a query for a text, and one for a regular expression
)

// Kinds of queries that yield strings.
const (
	QueryString    = "string"    // Texts: a text
	QueryAttribute = "attribute" // Texts: a DN, an attribute
)

// ScopeSubtree is the default search scope for nested groups. All other scope names mean a single level.
const ScopeSubtree = "subtree"

// LDAPTagQuery gives a tag to the users for whom its query is true.
type LDAPTagQuery struct {
	Tag   string
	Query LDAPQuery
}

func (q LDAPQuery) has(kind string) bool {
	return q.Kind == kind || slices.ContainsFunc(q.Parts, func(part LDAPQuery) bool { return part.has(kind) })
}

// String writes the query as a term that readQuery reads.
func (q LDAPQuery) String() string {
	var fields []string
	for _, text := range q.Texts {
		fields = append(fields, quoteTerm(text))
	}
	parts := strings.Join(texts(q.Parts), ", ")
	if q.Kind == QueryAnd || q.Kind == QueryOr || q.Kind == QueryFor {
		parts = "[" + parts + "]"
	}
	fields = slices.DeleteFunc(slices.Concat([]string{q.Kind}, fields, []string{parts}), func(s string) bool { return s == "" })
	return "{" + strings.Join(fields, ", ") + "}"
}

// quoteTerm writes an Erlang string, and escapes the characters that are special in a line of rabbitmq.conf.
func quoteTerm(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "'", `\x27`, "#", `\x23`, "$(", `$\x28`, "\n", `\n`).Replace(text) + `"`
}

// String writes a term so that readTerm reads it.
func (t term) String() string {
	inner := strings.Join(texts(t.list), ", ")
	return map[termKind]string{
		scalarTerm: quoteTerm(t.text), listTerm: "[" + inner + "]", tupleTerm: "{" + inner + "}", mapTerm: "#{}", opaqueTerm: "<<0>>",
	}[t.kind]
}

// readTerm reads one term, with or without its full stop.
func readTerm(text string) (term, error) {
	all, _, err := readTerms([]byte("[" + strings.TrimSuffix(strings.TrimSpace(text), ".") + "\n]."))
	if err == nil && len(all.list) != 1 {
		err = errors.New("expected one term")
	}
	if err != nil {
		return term{}, err
	}
	return all.list[0], nil
}

func readQuery(text string) (LDAPQuery, error) {
	t, err := readTerm(text)
	if err != nil {
		return LDAPQuery{}, err
	}
	return booleanQuery(t)
}

func readTagQueries(text string) (all []LDAPTagQuery, err error) {
	t, err := readTerm(text)
	if err == nil && t.kind != listTerm {
		err = errors.New("expected a list of {TAG, QUERY}")
	}
	if err != nil {
		return nil, err
	}
	for _, one := range t.list {
		tag, inner, ok := pair(one)
		if !ok {
			return nil, errors.New("expected {TAG, QUERY}")
		}
		q, err := booleanQuery(inner)
		if err != nil {
			return nil, fmt.Errorf("tag %s: %w", clip(tag), err)
		}
		all = append(all, LDAPTagQuery{tag, q})
	}
	return all, nil
}

func writeTagQueries(all []LDAPTagQuery) (string, bool) {
	var pairs []string
	for _, t := range all {
		pairs = append(pairs, fmt.Sprintf("{%s, %s}", quoteTerm(t.Tag), t.Query))
	}
	return "[" + strings.Join(pairs, ", ") + "]", len(all) > 0
}

// scalars returns the texts of terms; ok is false if one of them is a list or a tuple.
func scalars(terms []term) (out []string, ok bool) {
	for _, t := range terms {
		if t.kind != scalarTerm {
			return nil, false
		}
		out = append(out, t.text)
	}
	return out, true
}

// booleanQuery converts a term to a query that is true or false, and fills in the defaults of omitted arguments.
func booleanQuery(t term) (q LDAPQuery, err error) {
	if t.kind != tupleTerm || len(t.list) < 2 {
		return q, fmt.Errorf("%s is not a query; expected one such as {in_group, \"DN\"}", clip(t.String()))
	}
	q.Kind = t.list[0].text
	args := t.list[1:]
	given, plain := scalars(args)
	// plain says that all arguments are scalars, whose texts are in given. listed says that the only argument is a list.
	n, listed := len(given), len(args) == 1 && args[0].kind == listTerm
	switch {
	case q.Kind == QueryConstant && n == 1 && (given[0] == "true" || given[0] == "false"), q.Kind == QueryExists && n == 1:
		q.Texts = given
	case q.Kind == QueryInGroup && plain && n <= 2:
		q.Texts = append(given, "member")[:2]
	case q.Kind == QueryInNestedGroup && plain && n <= 3:
		q.Texts = append(given, []string{"member", ScopeSubtree}[n-1:]...) // appends the defaults of the omitted arguments
		_, err = word(ScopeSubtree, "onelevel", "one_level", "singlelevel", "single_level").read(q.Texts[2])
	case q.Kind == QueryNot && len(args) == 1:
		q.Parts, err = queries(args, booleanQuery)
	case (q.Kind == QueryAnd || q.Kind == QueryOr) && listed:
		q.Parts, err = queries(args[0].list, booleanQuery)
	case q.Kind == QueryFor && listed:
		q.Parts, err = queries(args[0].list, caseQuery)
	case (q.Kind == QueryEquals || q.Kind == QueryMatch) && len(args) == 2:
		q.Parts, err = queries(args, textQuery)
	default:
		err = fmt.Errorf("%s is not a query that Warren knows, or has the wrong arguments", clip(t.String()))
	}
	return q, err
}

func queries(terms []term, read func(term) (LDAPQuery, error)) (all []LDAPQuery, err error) {
	for _, t := range terms {
		q, err := read(t)
		if err != nil {
			return nil, err
		}
		all = append(all, q)
	}
	return all, nil
}

// caseQuery converts one case of a "for" query.
func caseQuery(t term) (LDAPQuery, error) {
	if t.kind == tupleTerm && len(t.list) == 3 {
		if given, ok := scalars(t.list[:2]); ok {
			inner, err := booleanQuery(t.list[2])
			return LDAPQuery{Texts: given, Parts: []LDAPQuery{inner}}, err
		}
	}
	return LDAPQuery{}, fmt.Errorf("%s is not a case of for; expected {VARIABLE, VALUE, QUERY}", clip(t.String()))
}

// textQuery converts a term to a query that yields strings.
func textQuery(t term) (LDAPQuery, error) {
	given, _ := scalars(t.list)
	switch {
	case t.kind == scalarTerm:
		return LDAPQuery{Kind: QueryString, Texts: []string{t.text}}, nil
	case t.kind == tupleTerm && (len(given) == 2 && given[0] == QueryString || len(given) == 3 && given[0] == QueryAttribute):
		return LDAPQuery{Kind: given[0], Texts: given[1:]}, nil
	}
	return LDAPQuery{}, fmt.Errorf(`%s is not a text; expected {string, "TEXT"} or {attribute, "DN", "NAME"}`, clip(t.String()))
}
