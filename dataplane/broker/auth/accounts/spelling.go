package accounts

import (
	"slices"
	"strings"
	"unicode"

	"github.com/go-ldap/ldap/v3"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

// This file recognises a user under different spellings of the name. An LDAP directory ignores case and some characters, so one of its
// users can log in under many names. The login, which door.User.LoginState holds, keeps the canonical name of such a user in inDirectory.

// ignoresSpelling reports whether an entry of auth_backends treats several spellings of a name as one user, as LDAP does. If the cluster's
// own users authorise the login, each spelling is a separate user.
func ignoresSpelling(b config.AuthBackend) bool {
	return b.Authn == config.BackendLDAP && b.Authz != config.BackendInternal
}

// directoryName returns the canonical form of a name, which is the same for all spellings that LDAP treats as equal (RFC 4518,
// caseIgnoreMatch).
func directoryName(name string) string {
	name = strings.Map(dropIgnoredRunes, plainDN(name))
	// OpenLDAP maps case letter by letter, and so takes U+0130 for i. Folding alone does not.
	name = strings.ToLower(norm.NFKC.String(name))
	name = norm.NFKC.String(cases.Fold().String(name))
	return strings.Join(strings.Fields(name), " ")
}

// plainDN writes a distinguished name without what may differ between its spellings: escapes, spaces around separators, the order within
// a part, and the names of attributes, which have aliases. It returns any other name unchanged.
func plainDN(name string) string {
	if !strings.Contains(name, "=") {
		return name
	}
	dn, err := ldap.ParseDN(name)
	if err != nil {
		return name
	}
	var values []string
	for _, part := range dn.RDNs {
		first := len(values)
		for _, attribute := range part.Attributes {
			values = append(values, "="+strings.ToLower(strings.TrimSpace(attribute.Value)))
		}
		slices.Sort(values[first:])
	}
	return strings.Join(values, ",")
}

// dropIgnoredRunes is a mapping for strings.Map that drops the characters which LDAP ignores in a comparison.
func dropIgnoredRunes(r rune) rune {
	const graphemeJoiner, softHyphen, objectReplacement = '\u034F', '\u1806', '\uFFFC'
	switch {
	case unicode.IsSpace(r):
		return ' '
	case unicode.In(r, unicode.Cc, unicode.Cf, unicode.Variation_Selector),
		r == graphemeJoiner, r == softHyphen, r == objectReplacement:
		return -1
	}
	return r
}

// HasName reports whether name means the user who has logged in. For a user of an LDAP directory, any equivalent spelling does.
func HasName(user door.User, name string) bool {
	if user.Name == name {
		return true
	}
	return IsLDAPUser(user) && user.LoginState.(*login).inDirectory == directoryName(name)
}

// Identity is the same for all logins of a user, however they spell the name.
type Identity struct {
	name        string
	inDirectory bool
}

// IdentityOf returns a user's Identity.
func IdentityOf(user door.User) Identity {
	if IsLDAPUser(user) {
		return Identity{user.LoginState.(*login).inDirectory, true}
	}
	return Identity{name: user.Name}
}

// IdentitiesNamed returns the identities that a name may stand for: the exact name, and the directory's user of that name; see HasName.
func IdentitiesNamed(name string) [2]Identity {
	return [2]Identity{{name: name}, {directoryName(name), true}}
}

// IsLDAPUser says whether other spellings of the user's name mean the same user.
func IsLDAPUser(user door.User) bool {
	l, ok := user.LoginState.(*login)
	return ok && l.inDirectory != ""
}

// HasName applies the function HasName to the account's user.
func (a *Account) HasName(name string) bool { return HasName(a.User(), name) }
