package state

import (
	"cmp"

	"warren/metadata/base/bounds"
)

// CheckSizes refuses, with CodeInvalid, a command that would store something larger than the limits of package bounds. Proposers call it.
// Apply does not, because nodes of older releases must come to the same result, and old logs must replay.
func CheckSizes(cmd Command) error {
	switch c := cmd.(type) {
	case *DeclareQueue:
		return checkObject(KindQueue, c.Name, bounds.CheckLength("the argument table", c.Arguments, bounds.MaxArguments))
	case *AlterQueue:
		return checkObject(KindQueue, c.Name, bounds.CheckLength("the argument table", c.To.Arguments, bounds.MaxArguments))
	case *DeclareExchange:
		return checkObject(KindExchange, c.Name, bounds.CheckLength("the argument table", c.Arguments, bounds.MaxArguments))
	case *Bind:
		return checkObject(KindExchange, c.Binding.Source, bounds.CheckLength("the routing key", c.Binding.RoutingKey, bounds.MaxShortName),
			bounds.CheckLength("the argument table", c.Binding.Arguments, bounds.MaxArguments))
	case *SetPolicy:
		key, _ := c.Policy.Definition.String("dead-letter-routing-key")
		return checkObject(KindPolicy, c.Policy.Name, checkPatterns(c.Policy.Pattern),
			bounds.CheckLength("the dead letter routing key", key, bounds.MaxShortName))
	case *AddVhost:
		return checkObject(KindVhost, c.Name)
	case *PutVhost:
		return checkObject(KindVhost, c.Name, checkTags(c.Tags), bounds.CheckLength("the description", c.Description, bounds.MaxText),
			bounds.CheckLength("the default queue type", c.DefaultQueueType, bounds.Name))
	case *PutUser:
		return checkObject(KindUser, c.User.Name, checkTags(c.User.Tags), bounds.CheckLength("the password hash", c.User.PasswordHash, bounds.MaxText))
	case *SetUserTags:
		return checkObject(KindUser, c.Name, checkTags(c.Tags))
	case *SetUserPassword:
		return checkObject(KindUser, c.Name, bounds.CheckLength("the password hash", c.PasswordHash, bounds.MaxText))
	case *SetPermission:
		return checkObject(KindUser, c.Permission.User, checkPatterns(c.Permission.Configure, c.Permission.Write, c.Permission.Read))
	case *SetTopicPermission:
		return checkObject(KindUser, c.Permission.User, checkPatterns(c.Permission.Write, c.Permission.Read),
			bounds.CheckLength("the name of the exchange", c.Permission.Exchange, bounds.MaxShortName))
	case *SetGlobalParameter:
		if c.Name == ClusterNameParameter { // the name is sent to every client in the first frame
			return checkObject(KindParameter, c.Name, bounds.CheckLength("the cluster name", c.Text, bounds.Name))
		}
		return checkObject(KindParameter, c.Name, bounds.CheckJSON("the value", c.Value))
	case *SetParameter:
		return checkObject(KindParameter, c.Name, bounds.CheckJSON("the value", c.Value))
	}
	return nil
}

// checkObject checks an object's name, and turns the first error of its other checks into a refusal.
func checkObject(kind Kind, name string, others ...error) error {
	err := cmp.Or(bounds.CheckLength("the name", name, bounds.Name), cmp.Or(others...))
	if err == nil {
		return nil
	}
	return &Error{Code: CodeInvalid, Kind: kind, Name: bounds.Clip(name, bounds.MaxShortName), Detail: err.Error()}
}

func checkPatterns(patterns ...string) error {
	for _, p := range patterns {
		if err := bounds.CheckLength("the pattern", p, bounds.MaxPattern); err != nil {
			return err
		}
	}
	return nil
}

func checkTags(tags []string) error {
	if len(tags) > bounds.MaxTags {
		return &bounds.Error{What: "the list of tags", Unit: "entries", Limit: bounds.MaxTags}
	}
	for _, tag := range tags {
		if err := bounds.CheckLength("a tag", tag, bounds.Name); err != nil {
			return err
		}
	}
	return nil
}
