package catalog

import (
	"fmt"
	"slices"

	"warren/metadata/state"
)

// Grants has a sentence for each right that the absent objects give or change in a cluster that has the user or the
// virtual host already. New users are named, except those without tags in a cluster that looks new: one from which a
// user was deleted can look the same. related: the cluster once had the backup's users. resumed: it may have had them.
func Grants(absent, present []Object, related, resumed bool) (sentences []string) {
	users, vhosts := map[string]Object{}, map[string]bool{}
	used := related || resumed
	for _, o := range present {
		switch o.Kind {
		case User:
			users[o.Name] = o
		case VHost:
			vhosts[o.VHost] = true
		case Queue:
			used = true
		}
	}
	untouched := !used && len(vhosts) <= 1 && len(users) == 1 && isDefault(users[defaultUser])
	for _, o := range absent {
		_, hasUser := users[o.Name]
		sentence := ""
		switch o.Kind {
		case User:
			sentence = userGrant(o, hasUser, related, untouched)
		case Permission, TopicPermission:
			if hasUser || vhosts[o.VHost] {
				sentence = permissionGrant(o)
			}
		case UserLimits:
			if hasUser {
				sentence = fmt.Sprintf("user %q gets the limits that it has in the backup", o.Name)
			}
		case VHostLimits:
			if vhosts[o.VHost] {
				sentence = fmt.Sprintf("vhost %q gets the limits that it has in the backup", o.VHost)
			}
		}
		if sentence != "" {
			sentences = append(sentences, sentence)
		}
	}
	return sentences
}

func userGrant(o Object, exists, related, untouched bool) string {
	put, ok := command[*state.PutUser](o)
	switch {
	case !ok: // the cluster refuses it
	case exists && isDefault(o): // only the salt is another
	case exists:
		return fmt.Sprintf("user %q gets its password of the backup, and the tags %q", o.Name, put.User.Tags)
	case related:
		return fmt.Sprintf("user %q was deleted since the backup, and comes back with its old password and the tags %q",
			o.Name, put.User.Tags)
	case !untouched || len(put.User.Tags) > 0:
		return fmt.Sprintf("user %q is created with its password of the backup, and the tags %q", o.Name, put.User.Tags)
	}
	return ""
}

func permissionGrant(o Object) string {
	if set, ok := command[*state.SetPermission](o); ok {
		p := set.Permission
		return fmt.Sprintf("user %q gets permissions in vhost %q: configure %q, write %q, read %q",
			p.User, p.Vhost, p.Configure, p.Write, p.Read)
	}
	if set, ok := command[*state.SetTopicPermission](o); ok {
		p := set.Permission
		return fmt.Sprintf("user %q gets topic permissions for exchange %q in vhost %q: write %q, read %q",
			p.User, p.Exchange, p.Vhost, p.Write, p.Read)
	}
	return ""
}

// Strangers has a sentence for each user that is present and not wanted, except guest as a new cluster has it.
func Strangers(wanted, present []Object) (sentences []string) {
	for _, o := range Without(slices.Clone(present), wanted) {
		if o.Kind != User {
			continue
		}
		put, ok := command[*state.PutUser](o)
		if ok && (o.Name != defaultUser || !put.User.CheckPassword(defaultUser)) {
			sentences = append(sentences, fmt.Sprintf("this cluster has the user %q with the tags %q, and the backup has "+
				"no such user; it stays until rabbitmqctl delete_user removes it", o.Name, put.User.Tags))
		}
	}
	return sentences
}
