package policy

// Upstreams holds the federation keys of a definition. At most one of the three is set.
type Upstreams struct {
	Name    string // federation-upstream
	Set     string // federation-upstream-set; "all" is every upstream
	Pattern string // federation-upstream-pattern, a regular expression for names of upstreams
}

// Upstreams reads the keys of federation; ok is false if there is none.
func (d Definition) Upstreams() (u Upstreams, ok bool) {
	u.Name, _ = d.String("federation-upstream")
	u.Set, _ = d.String("federation-upstream-set")
	u.Pattern, _ = d.String("federation-upstream-pattern")
	return u, u != Upstreams{}
}

// AffectsExchanges reports whether the definition has a key that means something for an exchange: an upstream or an alternate exchange.
func (d Definition) AffectsExchanges() bool {
	_, federates := d.Upstreams()
	_, hasAlternate := d.Raw("alternate-exchange")
	return federates || hasAlternate
}

func validateFederation(ms []decodedEntry) error {
	given := 0
	for _, m := range ms {
		switch m.key {
		case "federation-upstream-pattern":
			if text, at, bad := PatternFault(m.value.(string)); bad { // validate has checked that it is a string
				return validationErrorf("could not compile pattern %s to a regular expression. Error: {%s,%d}", m.value, quote(text), at)
			}
			given++
		case "federation-upstream", "federation-upstream-set":
			given++
		}
	}
	if given > 1 {
		return validationErrorf("cannot specify federation-upstream, federation-upstream-set or federation-upstream-pattern together")
	}
	return nil
}
