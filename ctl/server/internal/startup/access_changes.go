package startup

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/declare"
	"warren/dataplane/exchange"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file is the part of check-config that finds set-ups which work with release 0.7.0, but may break under the stricter access rules of
// 0.8.0.

// warnOfAccessChanges logs each affected set-up with the setting or command that restores the old behaviour. stored is nil if the node has
// no metadata, as when a configuration is checked on another host. A cluster that has finished its upgrade gets no warning.
func warnOfAccessChanges(log *slog.Logger, cfg *config.Config, stored *state.State) {
	if stored != nil && stored.FeatureEnabled(state.FeatureRelease8) {
		return
	}
	changes := changesOfLogins(cfg)
	if stored != nil {
		changes = slices.Concat(changes, changesOfUsers(stored), changesOfLimits(cfg, stored), changesOfParameters(cfg, stored),
			changesOfTopics(stored), changesOfVariables(stored))
	}
	for _, c := range changes {
		log.Warn(upgradePrefix+c.effect, "remedy", c.remedy)
	}
}

// upgradePrefix begins each line about a change. It is the heading under which the changelog lists the changes.
const upgradePrefix = "check before you upgrade: "

// change says what this release does differently, and how to get the former behaviour or adapt to the new one.
type change struct{ effect, remedy string }

// changesOfLogins finds the OAuth 2 and LDAP settings that may be affected. Whether they are depends on tokens, directories and providers,
// which check-config cannot see.
func changesOfLogins(cfg *config.Config) (all []change) {
	uses := func(backend string) bool {
		return slices.ContainsFunc(cfg.Auth.Backends, func(b config.AuthBackend) bool { return b.Authn == backend || b.Authz == backend })
	}
	for _, o := range cfg.Auth.OAuth2.ResourceServers() {
		if uses(config.BackendOAuth2) && o.Issuer != "" && o.AdditionalIssuers == "" {
			all = append(all, change{
				fmt.Sprintf("tokens for %s are refused unless their claim iss names the issuer %s", o.ResourceServer, o.Issuer),
				"if your tokens have another name there, as Entra ID's of version 1 do, set " + config.AdditionalIssuersKey + " = NAME",
			})
		}
	}
	if l := cfg.Auth.LDAP; uses(config.BackendLDAP) && l.LookupAttribute != "" {
		all = append(all, change{
			fmt.Sprintf("LDAP users are refused unless exactly one entry below %s has their name as its %s", l.LookupBase, l.LookupAttribute),
			"if clients log in under other names, set auth_ldap.dn_lookup_attribute = none",
		})
	}
	if uses(config.BackendLDAP) && cfg.Auth.LDAP.HasVariableInPattern() {
		all = append(all, change{
			"in the pattern of an LDAP query, the value of a variable matches only itself",
			"if such a value is meant as a pattern, write the pattern in place of the variable",
		})
	}
	for _, p := range cfg.SignOnProviders() {
		if p.ResourceParameter == "" && !p.BeginsAtProvider() {
			all = append(all, change{
				fmt.Sprintf("the console's sign-in for %s no longer sends the parameter resource", p.Resource),
				"if the provider needs it, as AD FS does, set management.oauth_authorization_endpoint_params.resource = " + p.Resource,
			})
		}
	}
	return all
}

// changesOfUsers finds the users whose tag protected had no effect.
func changesOfUsers(s *state.State) (all []change) {
	for _, u := range s.Users() {
		if slices.Contains(u.Tags, rights.Protected) {
			all = append(all, change{
				fmt.Sprintf("the HTTP API no longer changes or deletes user '%s', who has the tag protected", u.Name),
				"to allow such changes, remove the tag with rabbitmqctl set_user_tags",
			})
		}
	}
	return all
}

// mayHavePolicymaker reports whether a policymaker who is no administrator may use a virtual host. The tags of a login service's users
// are not known here.
func mayHavePolicymaker(cfg *config.Config, s *state.State, vhost string) bool {
	return !OnlyOwnUsers(cfg) || slices.ContainsFunc(s.Permissions(vhost), func(p *state.Permission) bool {
		user, exists := s.User(p.User)
		return exists && rights.Policymaker.GrantedBy(user.Tags) && !rights.Administrator.GrantedBy(user.Tags)
	})
}

// changesOfLimits finds the limits of virtual hosts that a policymaker may have set, and can no longer change.
func changesOfLimits(cfg *config.Config, s *state.State) (all []change) {
	for _, l := range s.AllVhostLimits() {
		if mayHavePolicymaker(cfg, s, l.Owner) {
			all = append(all, change{
				fmt.Sprintf("only an administrator can change the limits of vhost '%s'", l.Owner),
				"if a policymaker sets the parameter vhost-limits, use a user with the tag administrator for that",
			})
		}
	}
	return all
}

// changesOfParameters finds the shovels and upstreams that a policymaker may have set, and can no longer change.
func changesOfParameters(cfg *config.Config, s *state.State) (all []change) {
	for _, v := range s.Vhosts() {
		if !mayHavePolicymaker(cfg, s, v.Name) {
			continue
		}
		for _, p := range s.Parameters(v.Name) {
			if p.Component == state.ComponentAdoption {
				continue
			}
			addresses, _ := parameter.Addresses(p.Component, p.Value) // an unreadable parameter reports its error when it runs
			for _, u := range addresses {
				// CheckURICredentials refuses an address that would log in with the node's key files or its access to the loopback interface.
				if err := accounts.CheckURICredentials(cfg, u); err != nil {
					effect := fmt.Sprintf("%s '%s' in vhost '%s' goes on, but only an administrator can change it", p.Component, p.Name, v.Name)
					all = append(all, change{effect, fmt.Sprintf("see its address %s: %v", u.Redacted(), err)})
				}
			}
		}
	}
	return all
}

// changesOfTopics finds the topic permissions that had no effect, because their exchange is a delayed one.
func changesOfTopics(s *state.State) (all []change) {
	for _, t := range s.TopicPermissions() {
		if x, exists := s.Exchange(t.Vhost, t.Exchange); exists && x.Type == exchange.Delayed && declare.RoutesByTopic(x) {
			all = append(all, change{
				fmt.Sprintf("the topic permission of user '%s' for the delayed exchange '%s' in vhost '%s' takes effect", t.User, t.Exchange, t.Vhost),
				fmt.Sprintf("to allow all routing keys, run rabbitmqctl clear_topic_permissions -p %q %q %q", t.Vhost, t.User, t.Exchange),
			})
		}
	}
	return all
}

// changesOfVariables finds the topic permissions in which the name of the user or the virtual host was read as a pattern.
func changesOfVariables(s *state.State) (all []change) {
	for _, t := range s.TopicPermissions() {
		for _, v := range []struct{ variable, value string }{{"{username}", t.User}, {"{vhost}", t.Vhost}} {
			used := strings.Contains(t.Write, v.variable) || strings.Contains(t.Read, v.variable)
			if used && regexp.QuoteMeta(v.value) != v.value {
				all = append(all, change{
					fmt.Sprintf("in the topic permission of user '%s' for the exchange '%s' in vhost '%s', %s matches only the text '%s'",
						t.User, t.Exchange, t.Vhost, v.variable, v.value),
					"if that name is meant as a pattern, write the pattern in place of the variable with rabbitmqctl set_topic_permissions",
				})
			}
		}
	}
	return all
}
