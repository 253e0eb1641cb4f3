package harm

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
)

// verbReplace is the verb of a change of rights that may widen them as well as narrow them, since regular expressions cannot be compared.
const verbReplace = "replace"

// compareRights finds the users who are deleted, or who lose their password, tags or permissions.
func (c *comparison) compareRights() {
	add := func(user, vhost, verb, lead, detail string) {
		_, userStays := c.after.User(user)
		_, vhostStays := c.after.Vhost(vhost)
		if vhost == "" || (userStays && vhostStays) { // permissions go with their user or virtual host, which says enough
			c.add(info.Effect{Kind: info.EffectRights, VHost: vhost, ObjectType: "user", Cause: causeChange, Verb: verb, Lead: lead, Detail: detail}, user, 0)
		}
	}
	for _, d := range c.diff.Users {
		switch was, now := d.Before, d.After; {
		case was == nil:
		case now == nil:
			add(was.Name, "", "delete", "", "")
		default:
			if lost := slices.DeleteFunc(slices.Clone(was.Tags), func(tag string) bool { return slices.Contains(now.Tags, tag) }); len(lost) > 0 {
				add(was.Name, "", "remove", "the tag "+strings.Join(lost, " and the tag ")+" of", "")
			}
			if len(was.PasswordHash) > 0 && len(now.PasswordHash) == 0 {
				add(was.Name, "", "remove", "the password of", "")
			}
		}
	}
	for _, d := range c.diff.Permissions {
		switch was, now := d.Before, d.After; {
		case was == nil:
		case now == nil:
			add(was.User, was.Vhost, "remove", "the permissions of", fmt.Sprintf(" in vhost '%s'", was.Vhost))
		case *was != *now:
			add(was.User, was.Vhost, verbReplace, "the permissions of", fmt.Sprintf(" in vhost '%s'", was.Vhost))
		}
	}
	for _, d := range c.diff.TopicPermissions {
		if now := d.After; now != nil && (d.Before == nil || *d.Before != *now) { // without topic permissions, all keys are allowed
			add(now.User, now.Vhost, verbReplace, "the topic permissions of", fmt.Sprintf(" for exchange '%s' in vhost '%s'", now.Exchange, now.Vhost))
		}
	}
}

// WithLockouts turns the effects on rights by which the user who makes a change surely loses access into losses, which come first.
func WithLockouts(effects []info.Effect, user string) []info.Effect {
	var losses, others []info.Effect
	for _, e := range effects {
		if e.Kind == info.EffectRights && e.Verb != verbReplace && slices.Contains(e.Names(), user) {
			own := e
			own.Kind, own.Objects, own.Detail = info.EffectLockout, []info.AffectedObject{{Name: user}}, e.Detail+", who makes the change"
			losses = append(losses, own)
			e.Objects = slices.DeleteFunc(slices.Clone(e.Objects), func(o info.AffectedObject) bool { return o.Name == user })
			if len(e.Objects) == 0 {
				continue
			}
		}
		others = append(others, e)
	}
	return append(losses, others...)
}
