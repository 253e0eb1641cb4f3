package check

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/metadata/base/bounds"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file checks the definitions of users, virtual hosts and permissions. Each check tries its commands on a copy of the metadata (c.s)
// with applyCommand, whose argument true means that the command changes an existing object and so does not count as a creation.

// user checks a user's entry, and creates the user or overwrites the password, tags and limits. Options.Adopted means that the entry comes
// from a RabbitMQ cluster that Warren is taking over.
func (c *checker) user(d admin.Definition) error {
	u, err := decodeEntry[struct {
		info.User
		Password *string   `json:"password"` // in files that were written by hand
		Limits   info.JSON `json:"limits"`
	}](d)
	if err != nil {
		return err
	}
	if u.Name == "" {
		return admin.Errorf(admin.CodeValidation, "it has no name")
	}
	was, exists := c.s.User(u.Name)
	now := state.User{Name: u.Name, Tags: u.Tags}
	refused := func(err error) error {
		if exists && c.o.Adopted { // an operator may have spoilt the hash to lock the user out, so the old password must go
			c.applyRestricted(&state.PutUser{User: now})
		}
		return err
	}
	switch {
	case u.PasswordHash != "":
		if now.PasswordHash, err = decodePasswordHash(u.User); err != nil {
			return refused(err)
		}
	case u.Password != nil && exists && was.CheckPassword(*u.Password):
		now.PasswordHash = was.PasswordHash
	case u.Password != nil:
		if now.PasswordHash, err = c.o.Hash(*u.Password); err != nil { // a validator may refuse an empty one, too
			return err
		}
		if *u.Password == "" {
			now.PasswordHash = nil
		}
	}
	limits := &state.SetUserLimits{User: u.Name}
	if text := strings.TrimSpace(string(u.Limits)); text != "" && text != "null" && text != "[]" { // Erlang exports an empty map as a list
		if limits.Limits, err = Limits(text, "user-limits", state.LimitConnections, state.LimitChannels); err != nil {
			return refused(err)
		}
	}
	var differs []string
	if exists && string(was.PasswordHash) != string(now.PasswordHash) {
		differs = append(differs, "password")
	}
	if exists && !slices.Equal(was.Tags, now.Tags) {
		differs = append(differs, "tags")
	}
	if c.o.KeepProtected && len(differs) > 0 && slices.Contains(was.Tags, rights.Protected) {
		return admin.Errorf(admin.CodeValidation, "the user has the tag protected, so only rabbitmqctl can change the user's %s",
			strings.Join(differs, " and "))
	}
	limits.All = c.o.Adopted && c.hasOtherLimits(limits) // All removes the user's present limits before the new ones are set
	if limits.All {                                      // the old cluster has removed limits
		differs = append(differs, "limits")
	}
	if err := c.createOrUpdate(&state.PutUser{User: now}, subject(d), exists, differs); err != nil || !limits.All && c.sameLimits(limits) {
		return err
	}
	return c.applyCommand(limits, true)
}

// decodePasswordHash decodes a user's password hash, and checks that its length fits the algorithm.
func decodePasswordHash(u info.User) ([]byte, error) {
	hash, err := base64.StdEncoding.DecodeString(u.PasswordHash)
	if err != nil {
		return nil, admin.Errorf(admin.CodeValidation, "password_hash is not base64: %v", err)
	}
	if a := (&state.User{PasswordHash: hash}).HashingAlgorithm(); a == "" || u.Algorithm != "" && u.Algorithm != a {
		return nil, admin.Errorf(admin.CodeValidation, "password_hash has %d bytes, the wrong length for %s", len(hash), u.Algorithm)
	}
	return hash, nil
}

// hasOtherLimits reports whether the user has a limit that l does not name.
func (c *checker) hasOtherLimits(l *state.SetUserLimits) bool {
	now := c.s.UserLimits(l.User)
	return now != nil && slices.ContainsFunc(now.Limits, func(has state.Limit) bool {
		return !slices.ContainsFunc(l.Limits, func(given state.Limit) bool { return given.Name == has.Name })
	})
}

// sameLimits reports whether the user already has every limit in l.
func (c *checker) sameLimits(l *state.SetUserLimits) bool {
	now := c.s.UserLimits(l.User)
	for _, one := range l.Limits {
		if now == nil || !slices.Contains(now.Limits, one) {
			return false
		}
	}
	return true
}

// createOrUpdate executes a command that creates or overwrites an object. differs names the properties in which an existing object differs; if
// there are none, the command is skipped.
func (c *checker) createOrUpdate(cmd state.Command, subject string, exists bool, differs []string) error {
	if exists && len(differs) == 0 {
		c.countUnchanged()
		return nil
	}
	if err := c.applyCommand(cmd, exists); err != nil {
		return err
	}
	if exists {
		c.noteChange(subject, "it exists, and gets the imported "+strings.Join(differs, " and "), "")
	}
	return nil
}

// looseBool is true or false, also as a string, which is how rabbitmqadmin sends it.
type looseBool bool

// UnmarshalJSON implements json.Unmarshaler.
func (b *looseBool) UnmarshalJSON(text []byte) error {
	word := strings.Trim(string(text), `"`)
	*b = word == "true"
	if !*b && word != "false" {
		return fmt.Errorf("tracing must be true or false, not %s", text)
	}
	return nil
}

// vhostJSON is a virtual host in a definitions file. Depending on its version, RabbitMQ writes the description, tags and default queue type
// at the top level, under "metadata", in both places or not at all.
type vhostJSON struct {
	Tracing     *looseBool `json:"tracing"`
	Name        string     `json:"name"`
	Description *string    `json:"description"`
	Tags        *info.Tags `json:"tags"`
	Type        *string    `json:"default_queue_type"`
	Metadata    struct {
		Description *string    `json:"description"`
		Tags        *info.Tags `json:"tags"`
		Type        *string    `json:"default_queue_type"`
		Protected   bool       `json:"protected_from_deletion"`
	}
}

// vhost checks a virtual host's entry, and creates or updates it. Properties that the entry omits keep their values.
func (c *checker) vhost(d admin.Definition) error {
	v, err := decodeEntry[vhostJSON](d)
	if err != nil {
		return err
	}
	if v.Name == "" {
		return admin.Errorf(admin.CodeValidation, "it has no name")
	}
	was, exists := c.s.Vhost(v.Name)
	if !exists {
		was = &state.Vhost{}
	}
	now := &state.PutVhost{Name: v.Name, Description: was.Description, Tags: was.Tags, DefaultQueueType: was.DefaultQueueType}
	for _, text := range []*string{v.Description, v.Metadata.Description} {
		if text != nil {
			now.Description = *text
		}
	}
	for _, tags := range []*info.Tags{v.Tags, v.Metadata.Tags} {
		if tags != nil {
			now.Tags = *tags
		}
	}
	for _, kind := range []*string{v.Type, v.Metadata.Type} {
		if kind != nil && *kind != "undefined" {
			now.DefaultQueueType = *kind
		}
	}
	if _, known := state.ParseQueueType(now.DefaultQueueType); !known && now.DefaultQueueType != "" && now.DefaultQueueType != was.DefaultQueueType {
		return admin.Errorf(admin.CodeValidation, "default_queue_type must be classic, quorum or stream, not '%s'", now.DefaultQueueType)
	}
	var differs []string
	if now.Description != was.Description || !slices.Equal(now.Tags, was.Tags) || now.DefaultQueueType != was.DefaultQueueType {
		differs = []string{"description, tags and default queue type"}
	}
	err = c.createOrUpdate(now, subject(d), exists, differs)
	if err == nil && !exists {
		err = c.applyDefaults(v.Name)
	}
	if err == nil && v.Tracing != nil && bool(*v.Tracing) != was.Tracing {
		err = c.applyCommand(&state.SetTracing{Vhost: v.Name, On: bool(*v.Tracing)}, true)
	}
	if err != nil || !v.Metadata.Protected || was.Protected {
		return err
	}
	return c.applyCommand(&state.Protect{Vhost: v.Name, On: true}, true)
}

// permission checks and sets a user's permissions in a virtual host.
func (c *checker) permission(d admin.Definition) error {
	p, err := decodeEntry[info.Permission](d)
	if err != nil {
		return err
	}
	now := state.Permission{User: p.User, Vhost: p.VHost, Configure: p.Configure, Write: p.Write, Read: p.Read}
	was, exists := c.s.Permission(p.User, p.VHost)
	if err := Patterns(p.Configure, p.Write, p.Read); err != nil {
		if exists {
			c.applyRestricted(&state.SetPermission{Permission: state.Permission{
				User: p.User, Vhost: p.VHost, Configure: safePattern(p.Configure), Write: safePattern(p.Write), Read: safePattern(p.Read),
			}})
		}
		return err
	}
	return c.createOrUpdate(&state.SetPermission{Permission: now}, subject(d), exists, differenceIf(exists && *was != now, "patterns"))
}

// topicPermission checks and sets a user's topic permissions for an exchange.
func (c *checker) topicPermission(d admin.Definition) error {
	p, err := decodeEntry[info.TopicPermission](d)
	if err != nil {
		return err
	}
	if err := Patterns(p.Write, p.Read); err != nil {
		c.applyRestricted(&state.SetTopicPermission{Permission: state.TopicPermission{
			User: p.User, Vhost: p.VHost, Exchange: p.Exchange, Write: safePattern(p.Write), Read: safePattern(p.Read),
		}})
		return err
	}
	now := state.TopicPermission{User: p.User, Vhost: p.VHost, Exchange: p.Exchange, Write: p.Write, Read: p.Read}
	was, exists := c.s.TopicPermission(p.VHost, p.User, p.Exchange)
	return c.createOrUpdate(&state.SetTopicPermission{Permission: now}, subject(d), exists, differenceIf(exists && *was != now, "patterns"))
}

// matchesNothing stands in for a pattern that is refused.
const matchesNothing = "(?!)"

// safePattern returns a valid pattern unchanged, and matchesNothing for an invalid one.
func safePattern(pattern string) string {
	if Patterns(pattern) != nil {
		return matchesNothing
	}
	return pattern
}

// applyRestricted sets a restricted version of a refused user or permission, if the import skips refused definitions. Otherwise skipping would grant
// more than the file: a user would keep an older, wider permission, and a user without a topic permission may use every topic.
func (c *checker) applyRestricted(rest state.Command) {
	if c.o.SkipRefused {
		_ = c.applyCommand(rest, true) // this fails only if the user or the virtual host is left out, and then nobody has the right
	}
}

// differenceIf makes the last argument of createOrUpdate: a list with what, or nil if nothing differs.
func differenceIf(differs bool, what string) []string {
	if !differs {
		return nil
	}
	return []string{what}
}

// Patterns refuses the first regular expression that does not compile, with admin.CodePattern.
func Patterns(patterns ...string) error {
	for _, p := range patterns {
		if err := bounds.CheckLength("the pattern", p, bounds.MaxPattern); err != nil {
			return sizeError(err)
		}
		if text, offset, bad := policy.PatternFault(p); bad {
			return admin.Errorf(admin.CodePattern, "%s\n%s\n%d", p, text, offset)
		}
	}
	return nil
}

// patternReason turns the error text of Patterns, which has three lines for the tools to parse, into a sentence.
func patternReason(text string) string {
	parts := strings.Split(text, "\n")
	if len(parts) < 3 {
		return text
	}
	n := len(parts)
	return fmt.Sprintf("'%s' is not a regular expression: %s at character %s", strings.Join(parts[:n-2], " "), parts[n-2], parts[n-1])
}
