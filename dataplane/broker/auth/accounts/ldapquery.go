package accounts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/broker/config"
	"warren/metadata/base/pcre"
	"warren/metadata/policy"
)

// This file evaluates the queries of RabbitMQ's LDAP plugin against a directory. config.LDAPQuery lists what Texts and Parts hold for each
// kind. A query has no answer (errNoValue) if an entry, an attribute or a fitting case is missing. A referral (errReferred) means that
// another server has the answer, which may be true or false.

// maxGroups bounds the entries of one search, and the groups that in_group_nested follows.
const maxGroups = 1000

const anyEntry = "(objectClass=*)"

// variables are what ${NAME} stands for in patterns and queries.
type variables map[string]string

func userVariables(name, dn string) variables {
	vars := variables{"username": name, "user_dn": dn}
	if domain, user, ok := strings.Cut(name, `\`); ok && domain != "" && user != "" {
		vars["ad_domain"], vars["ad_user"] = domain, user
	}
	return vars
}

func (v variables) fill(pattern string) string { return v.replace(pattern, false) }

// fillDN fills a pattern, and escapes the values if the pattern is a distinguished name, so that a crafted name cannot select another
// entry. Patterns such as ${username} and ${username}@example.com are not escaped, because Active Directory expects DOMAIN\name there as it
// was typed.
func (v variables) fillDN(pattern string) string {
	return v.replace(pattern, strings.Contains(pattern, "="))
}

// fillPattern fills a regular expression, in which each value matches only itself.
func (v variables) fillPattern(pattern string) string {
	values := make(map[string]string, len(v))
	for name, value := range v {
		values["${"+name+"}"] = value
	}
	return pcre.Fill(pattern, values)
}

// replace substitutes the variables in a pattern. With escape, the values are escaped for a distinguished name (DN), except user_dn, which
// is a DN already.
func (v variables) replace(pattern string, escape bool) string {
	var pairs []string
	for name, value := range v {
		if escape && name != "user_dn" {
			value = ldap.EscapeDN(value)
		}
		pairs = append(pairs, "${"+name+"}", value)
	}
	return strings.NewReplacer(pairs...).Replace(pattern)
}

// evaluation evaluates queries about one user.
type evaluation struct {
	session *ldapSession
	user    directoryUser
	vars    variables
}

// evaluate evaluates a query about a user. A query without an answer is false. The error says why the directory could not be asked.
func evaluate(s *ldapSession, user directoryUser, vars variables, q config.LDAPQuery) (bool, error) {
	ok, err := evaluation{s, user, vars}.boolean(q)
	if errors.Is(err, errNoValue) || errors.Is(err, errReferred) {
		return false, nil
	}
	return ok, err
}

// boolean evaluates a query. The result is false whenever there is an error, even if the query is negated.
func (e evaluation) boolean(q config.LDAPQuery) (bool, error) {
	switch q.Kind {
	case config.QueryConstant:
		return q.Texts[0] == "true", nil
	case config.QueryExists:
		return e.entryMatches(q.Texts[0], anyEntry)
	case config.QueryInGroup:
		return e.entryMatches(q.Texts[0], eqFilter(q.Texts[1], e.user.dn))
	case config.QueryInNestedGroup:
		return e.inNestedGroup(e.vars.fillDN(q.Texts[0]), q.Texts[1], q.Texts[2])
	case config.QueryNot:
		ok, err := e.boolean(q.Parts[0])
		return !ok && err == nil, err
	case config.QueryAnd, config.QueryOr:
		return e.combine(q.Parts, q.Kind == config.QueryOr)
	case config.QueryFor:
		// Each case has a variable's name and a value in Texts. The first case whose value fits decides, and an unknown variable leaves the
		// query without an answer.
		for _, c := range q.Parts {
			if value, ok := e.vars[c.Texts[0]]; !ok {
				break
			} else if value == c.Texts[1] {
				return e.boolean(c.Parts[0])
			}
		}
	case config.QueryEquals, config.QueryMatch:
		return e.compare(q)
	}
	return false, errNoValue
}

// combine evaluates parts until one is decisive: true for an or, false for an and. As in RabbitMQ, a part without an answer counts as
// false, unless it is the last one. A referral leaves the result open, unless another part decides.
func (e evaluation) combine(parts []config.LDAPQuery, decisive bool) (bool, error) {
	var open error
	for i, part := range parts {
		ok, err := e.boolean(part)
		if errors.Is(err, errReferred) {
			open = err
			continue
		}
		if err != nil && !errors.Is(err, errNoValue) {
			return false, err
		}
		if err != nil && i == len(parts)-1 {
			return false, cmp.Or(open, err)
		}
		if ok == decisive {
			return ok, nil
		}
	}
	return !decisive && open == nil, open
}

func (e evaluation) entryMatches(dnPattern, filter string) (bool, error) {
	entries, err := e.session.search(e.user.queries, e.vars.fillDN(dnPattern), ldap.ScopeBaseObject, filter, noAttributes)
	return len(entries) > 0, err
}

// inNestedGroup goes from the user to the groups that have the user as a member, then to their groups, and so on.
func (e evaluation) inNestedGroup(group, attribute, scopeName string) (bool, error) {
	cfg, scope := e.session.cfg, ldap.ScopeSingleLevel
	if scopeName == config.ScopeSubtree {
		scope = ldap.ScopeWholeSubtree
	}
	members := []string{e.user.dn}
	for i := 0; i < len(members); i++ {
		if len(members)-1 > maxGroups { // the first is the user
			return false, fmt.Errorf("%q is in more than %d groups", e.user.dn, maxGroups)
		}
		entries, err := e.session.search(e.user.queries, cmp.Or(cfg.GroupBase, cfg.LookupBase), scope, eqFilter(attribute, members[i]), noAttributes)
		if err != nil {
			return false, err
		}
		for _, entry := range entries {
			if sameDN(entry.DN, group) {
				return true, nil
			}
			if !slices.Contains(members, entry.DN) {
				members = append(members, entry.DN)
			}
		}
	}
	return false, nil
}

func sameDN(a, b string) bool {
	first, errFirst := ldap.ParseDN(a)
	second, errSecond := ldap.ParseDN(b)
	return errFirst == nil && errSecond == nil && first.EqualFold(second)
}

// compare evaluates an equals or match query. It is true if any value of an attribute is equal or matches, and false if the attribute is
// missing.
func (e evaluation) compare(q config.LDAPQuery) (bool, error) {
	var sides [2][]string
	for i, part := range q.Parts {
		if q.Kind == config.QueryMatch && i == 1 && part.Kind == config.QueryString {
			sides[i] = []string{e.vars.fillPattern(part.Texts[0])}
			continue
		}
		var err error
		if sides[i], err = e.texts(part); err != nil && !errors.Is(err, errNoValue) {
			return false, err
		}
	}
	// If both sides have several values, equals compares the whole lists, and match is false.
	if len(sides[0]) > 1 && len(sides[1]) > 1 {
		return q.Kind == config.QueryEquals && slices.Equal(sides[0], sides[1]), nil
	}
	for _, left := range sides[0] {
		for _, right := range sides[1] {
			if ok, err := equalOrMatching(q.Kind, left, right); ok || err != nil {
				return ok, err
			}
		}
	}
	return false, nil
}

func equalOrMatching(kind, left, right string) (bool, error) {
	if kind == config.QueryEquals {
		return left == right, nil
	}
	m, err := policy.NewMatcher(right)
	if err != nil {
		return false, fmt.Errorf("the pattern %q of a match: %w", right, err)
	}
	return m.Match(left)
}

// texts evaluates a query that yields strings: a text with variables, or the values of an entry's attribute.
func (e evaluation) texts(q config.LDAPQuery) ([]string, error) {
	if q.Kind == config.QueryString {
		return []string{e.vars.fill(q.Texts[0])}, nil
	}
	entries, err := e.session.search(e.user.queries, e.vars.fillDN(q.Texts[0]), ldap.ScopeBaseObject, anyEntry, q.Texts[1])
	if len(entries) == 0 {
		return nil, err
	}
	return entries[0].GetEqualFoldAttributeValues(q.Texts[1]), nil
}
