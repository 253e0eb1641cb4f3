package rights

import "slices"

// Tag is a user tag that grants something.
type Tag string

// The tags of the HTTP API.
const (
	Management    Tag = "management"
	Policymaker   Tag = "policymaker"
	Monitoring    Tag = "monitoring"
	Administrator Tag = "administrator"
)

// Protected is the tag of users whom the HTTP API neither changes nor deletes. The tag grants nothing.
const Protected = "protected"

// Has reports whether the principal has a tag, or one that includes it.
func (p *Principal) Has(need Tag) bool { return need.GrantedBy(p.tags) }

// GrantedBy reports whether tags grant this tag. Administrator includes all other tags, and policymaker and monitoring include management.
func (need Tag) GrantedBy(tags []string) bool {
	return slices.ContainsFunc(tags, func(text string) bool {
		t := Tag(text)
		return t == need || t == Administrator || need == Management && (t == Policymaker || t == Monitoring)
	})
}
