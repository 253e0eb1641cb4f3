package accounts

import "testing"

func TestDirectoryNames(t *testing.T) {
	for name, spellings := range map[string][]string{
		"ada king": {"Ada King", "  ada   king ", "ada\u00A0king", "ada\tking", "\uFF21da \u212Aing", "a\u00ADda k\u0130ng"},
		"zo\u00EB": {"ZO\u00CB", "zoe\u0308", "ZOE\u0308"},
		"strasse":  {"Stra\u00DFe"},
		"adaking":  {"AdaKing"},
		"zoe":      {"Zoe"},
	} {
		for _, spelling := range spellings {
			if got := directoryName(spelling); got != name {
				t.Errorf("%q is %q, want %q", spelling, got, name)
			}
		}
	}
}

func TestOnlyUsersOfADirectoryHaveOtherSpellings(t *testing.T) {
	port := directoryServer(t, nil, "cn=Ada", "own")
	for backend, want := range map[string]bool{"ldap/ldap": true, "ldap/internal": false, "internal/internal": false} {
		cfg := directoryAt(port, "127.0.0.1")
		cfg.Backends = backends(backend)
		c, log := newChecker(t, cfg, "Ada")
		account := c.LogIn(t.Context(), "Ada", "own")
		if account == nil {
			t.Fatalf("%s: %s", backend, log)
		}
		c.EndLoginsByExactName("ada")
		c.EndLogins("adam")
		if account.User().Ended() || account.HasName("adam") || account.HasName("ada") != want {
			t.Errorf("%s: the login is ended, or has the wrong names", backend)
		}
		c.EndLogins("ada")
		if got := account.User().Ended(); got != want {
			t.Errorf("%s: ended is %v, want %v", backend, got, want)
		}
	}
}
