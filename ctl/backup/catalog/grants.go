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
			if !hasUser || !onlySaltDiffers(users[o.Name], o) {
				sentence = userGrant(o, hasUser, related, untouched)
			}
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

// onlySaltDiffers reports whether the backup's user is the default user with the same tags as the present one, so that
// replacing it changes nothing.
func onlySaltDiffers(present, wanted Object) bool {
	was, wasUser := command[*state.PutUser](present)
	is, isUser := command[*state.PutUser](wanted)
	return wasUser && isUser && isDefault(wanted) && slices.Equal(was.User.Tags, is.User.Tags)
}

// userGrant says what the restore does to a user; "" for a user without tags in an untouched cluster.
func userGrant(o Object, exists, related, untouched bool) string {
	put, ok := command[*state.PutUser](o)
	switch {
	case !ok: // the cluster refuses it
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

// permissionGrant says which permissions or topic permissions an object gives.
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

// WiderRights has a sentence for each way in which a user of the backup, all, may do more with the wanted objects in this cluster. It leaves
// out what SurplusPermission finds.
func WiderRights(all, wanted, present []Object) (sentences []string) {
	users, vhosts, guards := map[string]bool{}, map[string]bool{}, map[[2]string][]string{}
	for _, o := range all {
		if o.Kind == User {
			users[o.Name] = true
		}
	}
	for _, o := range wanted {
		vhosts[o.VHost] = vhosts[o.VHost] || o.Kind == VHost
		if sources := guardsOf(o); len(sources) > 0 {
			guards[[2]string{o.VHost, o.Name}] = sources
		}
	}
	for _, o := range Without(slices.Clone(present), all) {
		if o.Kind == Permission && users[o.Name] && vhosts[o.VHost] && !(o.VHost == "/" && o.Name == defaultUser && isDefault(o)) {
			sentences = append(sentences, fmt.Sprintf("user %q has permissions in vhost %q here, and none in the backup; "+
				"they stay until rabbitmqctl clear_permissions removes them", o.Name, o.VHost))
		}
	}
	for _, o := range present {
		for _, source := range guards[[2]string{o.VHost, o.Name}] {
			if o.Kind == Queue && !slices.Contains(guardsOf(o), source) {
				sentences = append(sentences, fmt.Sprintf("queue %q in vhost %q may get messages of exchange %q, to which it was never bound here; "+
					"its readers need no permission on that exchange until it is", o.Name, o.VHost, source))
			}
		}
	}
	return sentences
}

// guardsOf are the exchanges that the readers of a shovel's or link's queue must be allowed to read.
func guardsOf(o Object) []string {
	if o.Kind != Queue || !state.IsBuffer(o.Name) {
		return nil
	}
	if declaration, ok := command[*state.DeclareQueue](o); ok {
		return declaration.Sources
	}
	return nil
}
