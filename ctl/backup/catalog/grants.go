package catalog

import (
	"fmt"
	"slices"

	"warren/metadata/state"
)

// GrantWarnings returns a sentence for the operator about each right that a restore gives or changes, in a cluster that already has the user or
// the virtual host. absent are the objects that the restore creates, and present the cluster's. New users are named too, except users
// without tags in a cluster that looks new. Users with tags are named even there, because a cluster from which one was deleted can look
// new. related says that the cluster once had the backup's users, and resumed that it may have had them.
func GrantWarnings(absent, present []Object, related, resumed bool) (sentences []string) {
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
	// A cluster looks new if it has no queues, at most one virtual host and only the default user, and has never had the backup's users.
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
	case !ok: // the cluster will refuse the object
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

// ExtraUserWarnings returns a sentence for each user that the cluster has (present) and the restore does not bring (wanted), except guest with the
// default password.
func ExtraUserWarnings(wanted, present []Object) (sentences []string) {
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

// WiderRightsWarnings returns a sentence for each way in which a user of the backup has more access to the restored objects in this cluster than in
// the backup. all are the backup's objects. It leaves out the case that HasExtraGuestPermission finds.
func WiderRightsWarnings(all, wanted, present []Object) (sentences []string) {
	// guards holds the requiredExchanges of the backup's queues, by virtual host and queue name.
	users, vhosts, guards := map[string]bool{}, map[string]bool{}, map[[2]string][]string{}
	for _, o := range all {
		if o.Kind == User {
			users[o.Name] = true
		}
	}
	for _, o := range wanted {
		vhosts[o.VHost] = vhosts[o.VHost] || o.Kind == VHost
		if sources := requiredExchanges(o); len(sources) > 0 {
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
			if o.Kind == Queue && !slices.Contains(requiredExchanges(o), source) {
				sentences = append(sentences, fmt.Sprintf("queue %q in vhost %q may get messages of exchange %q, to which it was never bound here; "+
					"its readers need no permission on that exchange until it is", o.Name, o.VHost, source))
			}
		}
	}
	return sentences
}

// requiredExchanges are the exchanges that the readers of a shovel's or link's queue must be allowed to read.
func requiredExchanges(o Object) []string {
	if o.Kind != Queue || !state.IsBuffer(o.Name) {
		return nil
	}
	if declaration, ok := command[*state.DeclareQueue](o); ok {
		return declaration.Sources
	}
	return nil
}
