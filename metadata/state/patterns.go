package state

import "fmt"

// FeaturePatterns: permissions and policies may have patterns that older versions refuse or read in another way than PCRE.
const FeaturePatterns = "warren_pcre_patterns"

func (p *Permission) patterns() []string      { return []string{p.Configure, p.Write, p.Read} }
func (p *TopicPermission) patterns() []string { return []string{p.Write, p.Read} }

func (p *Policy) patterns() []string {
	upstreams, _ := p.Definition.Upstreams()
	return []string{p.Pattern, upstreams.Pattern}
}

// StoredPatterns are the patterns of one virtual host, with the names of its queues and exchanges.
type StoredPatterns struct {
	Names []string
	// ByOwner has the patterns of each policy and permission, under a text such as "policy 'ha'".
	ByOwner map[string][]string
}

// StoredPatterns lists the patterns of a virtual host.
func (s *State) StoredPatterns(vhost string) StoredPatterns {
	out := StoredPatterns{ByOwner: map[string][]string{}}
	for _, q := range s.VhostQueues(vhost) {
		out.Names = append(out.Names, q.Name)
	}
	for _, x := range s.Exchanges(vhost) {
		out.Names = append(out.Names, x.Name)
	}
	for operator, kind := range map[bool]string{false: "policy", true: "operator policy"} {
		for _, p := range s.Policies(vhost, operator) {
			out.ByOwner[fmt.Sprintf("%s '%s'", kind, p.Name)] = p.patterns()
		}
	}
	for _, p := range s.Permissions(vhost) {
		out.ByOwner[fmt.Sprintf("permissions of user '%s'", p.User)] = p.patterns()
	}
	for _, p := range tableUnder(&s.topics, key(vhost)) {
		out.ByOwner[fmt.Sprintf("topic permissions of user '%s' for exchange '%s'", p.User, p.Exchange)] = p.patterns()
	}
	return out
}
