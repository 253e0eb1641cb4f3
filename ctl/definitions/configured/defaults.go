package configured

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/broker/config"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file turns the settings default_limits, default_policies and default_users into definitions. They are imported together with a new
// virtual host, as one change.

type jsonObject = map[string]any

// Definition builds a definition of a section from its JSON fields.
func Definition(section string, fields jsonObject) admin.Definition {
	text, _ := json.Marshal(fields) // the fields are only strings and numbers
	return admin.Definition{Section: section, JSON: string(text)}
}

// Defaults returns the function for check.Options.Defaults, which gives the configured default definitions of a new virtual host.
func Defaults(cfg *config.Config) func(vhost string) ([]admin.Definition, error) {
	return func(vhost string) (all []admin.Definition, faults error) {
		applies := func(pattern string) bool {
			m, err := policy.NewMatcher(pattern)
			matches := false
			if err == nil {
				matches, err = m.Match(vhost)
			}
			faults = errors.Join(faults, err)
			return matches
		}
		for _, d := range cfg.VHostDefaults.Limits {
			if applies(d.Pattern("pattern")) {
				all = append(all, limitsDefinition(d, vhost))
				break
			}
		}
		for _, d := range cfg.VHostDefaults.Policies {
			if applies(d.Pattern("vhost_pattern")) {
				all = append(all, policyDefinition(d, vhost))
			}
		}
		for _, d := range cfg.VHostDefaults.Users {
			if applies(d.Pattern("vhost_pattern")) {
				all = append(all, userDefinitions(d, vhost)...)
			}
		}
		return all, faults
	}
}

// settingsWithDashes returns a default's values, except the patterns and apply_to, under the names that policies and limits use.
func settingsWithDashes(d config.VHostDefault) jsonObject {
	all := jsonObject{}
	for name, value := range d.Values {
		if !strings.HasSuffix(name, "pattern") && name != "apply_to" {
			all[strings.ReplaceAll(name, "_", "-")] = value
		}
	}
	return all
}

func limitsDefinition(d config.VHostDefault, vhost string) admin.Definition {
	return Definition(admin.SectionParameters, jsonObject{
		"vhost": vhost, "component": check.ComponentLimits, "name": "limits", "value": settingsWithDashes(d),
	})
}

func policyDefinition(d config.VHostDefault, vhost string) admin.Definition {
	return Definition(admin.SectionParameters, jsonObject{
		"vhost": vhost, "component": check.ComponentOperator, "name": d.Name,
		"value": jsonObject{
			"pattern": d.Pattern("queue_pattern"), "apply-to": cmp.Or[any](d.Values["apply_to"], "all"), "priority": 0,
			"definition": settingsWithDashes(d),
		},
	})
}

// userDefinitions returns a default user, and that user's permissions in vhost.
func userDefinitions(d config.VHostDefault, vhost string) []admin.Definition {
	user := jsonObject{"name": d.Name}
	for _, name := range []string{"password", "tags"} {
		if value, set := d.Values[name]; set {
			user[name] = value
		}
	}
	return []admin.Definition{Definition(admin.SectionUsers, user), Definition(admin.SectionPermissions, jsonObject{
		"user": d.Name, "vhost": vhost, "configure": d.Pattern("configure"), "write": d.Pattern("write"),
		"read": d.Pattern("read"),
	})}
}

// checkDefaults finds faulty defaults when the node starts, which would otherwise make the creation of a virtual host fail later.
func checkDefaults(cfg *config.Config) (faults error) {
	const vhost = "new"
	try := func(key string, all ...admin.Definition) {
		all = append([]admin.Definition{Definition(admin.SectionVHosts, jsonObject{"name": vhost})}, all...)
		// WithoutMetadata: only faults that do not depend on the cluster's metadata.
		checked := check.File(all, state.New(), check.Options{WithoutMetadata: true, Hash: Hasher(cfg)})
		for _, l := range checked.Report.Lines {
			if l.Outcome == admin.ImportRefused {
				faults = errors.Join(faults, fmt.Errorf("%s: %s", key, l.Reason))
			}
		}
	}
	for _, d := range cfg.VHostDefaults.Policies {
		try("default_policies.operator."+d.Name, policyDefinition(d, vhost))
	}
	for _, d := range cfg.VHostDefaults.Users {
		try("default_users."+d.Name, userDefinitions(d, vhost)...)
	}
	return faults
}

// firstDefinitions returns the default user, the virtual hosts and the user's permissions in them, for a new cluster that begins empty and
// imports them, so that its first virtual host gets the configured defaults too.
func firstDefinitions(cfg *config.Config) []admin.Definition {
	p := cfg.DefaultPermissions
	vhosts := []admin.Definition{Definition(admin.SectionVHosts, jsonObject{"name": cfg.DefaultVHost, "description": "Default virtual host"})}
	var permissions []admin.Definition
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(cfg.FurtherVHosts, []string{cfg.DefaultVHost})))) {
		if name != cfg.DefaultVHost {
			vhosts = append(vhosts, Definition(admin.SectionVHosts, jsonObject{"name": name}))
		}
		permissions = append(permissions, Definition(admin.SectionPermissions, jsonObject{
			"user": cfg.DefaultUser, "vhost": name, "configure": p.Configure, "write": p.Write, "read": p.Read,
		}))
	}
	return slices.Concat([]admin.Definition{defaultUser(cfg)}, vhosts, permissions)
}

func defaultUser(cfg *config.Config) admin.Definition {
	return Definition(admin.SectionUsers, jsonObject{"name": cfg.DefaultUser, "password": cfg.DefaultPassword, "tags": cfg.DefaultUserTags})
}

// Hasher returns a function that validates a new password, and salts and hashes it. An empty password is validated and hashed like any
// other, although nobody may log in with it.
func Hasher(cfg *config.Config) func(password string) ([]byte, error) {
	return func(password string) ([]byte, error) {
		if err := cfg.Passwords.Check(password); err != nil {
			return nil, admin.Errorf(admin.CodeRefused, "%v", err)
		}
		var salt [4]byte
		if _, err := rand.Read(salt[:]); err != nil {
			return nil, fmt.Errorf("generate a salt: %w", err)
		}
		return state.HashPasswordWith(cfg.Passwords.Hashing, salt, password), nil
	}
}
