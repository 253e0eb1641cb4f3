package state

import (
	"cmp"

	"warren/metadata/base/bounds"
)

// CheckSizes refuses, with CodeInvalid, a command that would store something larger than the limits of package bounds. Proposers call it.
// Apply does not, because nodes of 0.7.0 must come to the same result, and old logs must replay.
func CheckSizes(cmd Command) error {
	switch c := cmd.(type) {
	case *DeclareQueue:
		return checkObject(KindQueue, c.Name, bounds.Bytes("the argument table", c.Arguments, bounds.Arguments))
	case *AlterQueue:
		return checkObject(KindQueue, c.Name, bounds.Bytes("the argument table", c.To.Arguments, bounds.Arguments))
	case *DeclareExchange:
		return checkObject(KindExchange, c.Name, bounds.Bytes("the argument table", c.Arguments, bounds.Arguments))
	case *Bind:
		return checkObject(KindExchange, c.Binding.Source, bounds.Bytes("the routing key", c.Binding.RoutingKey, bounds.ShortName),
			bounds.Bytes("the argument table", c.Binding.Arguments, bounds.Arguments))
	case *SetPolicy:
		return checkObject(KindPolicy, c.Policy.Name, checkPatterns(c.Policy.Pattern))
	case *AddVhost:
		return checkObject(KindVhost, c.Name)
	case *PutVhost:
		return checkObject(KindVhost, c.Name, checkTags(c.Tags), bounds.Bytes("the description", c.Description, bounds.Text),
			bounds.Bytes("the default queue type", c.DefaultQueueType, bounds.Name))
	case *PutUser:
		return checkObject(KindUser, c.User.Name, checkTags(c.User.Tags), bounds.Bytes("the password hash", c.User.PasswordHash, bounds.Text))
	case *SetUserTags:
		return checkObject(KindUser, c.Name, checkTags(c.Tags))
	case *SetUserPassword:
		return checkObject(KindUser, c.Name, bounds.Bytes("the password hash", c.PasswordHash, bounds.Text))
	case *SetPermission:
		return checkObject(KindUser, c.Permission.User, checkPatterns(c.Permission.Configure, c.Permission.Write, c.Permission.Read))
	case *SetTopicPermission:
		return checkObject(KindUser, c.Permission.User, checkPatterns(c.Permission.Write, c.Permission.Read),
			bounds.Bytes("the name of the exchange", c.Permission.Exchange, bounds.ShortName))
	case *SetGlobalParameter:
		if c.Name == ClusterNameParameter { // the name is sent to every client in the first frame
			return checkObject(KindParameter, c.Name, bounds.Bytes("the cluster name", c.Text, bounds.Name))
		}
		return checkObject(KindParameter, c.Name, bounds.JSON("the value", c.Value))
	case *SetParameter:
		return checkObject(KindParameter, c.Name, bounds.JSON("the value", c.Value))
	}
	return nil
}

// checkObject checks an object's name, and turns the first error of its other checks into a refusal.
func checkObject(kind Kind, name string, others ...error) error {
	err := cmp.Or(bounds.Bytes("the name", name, bounds.Name), cmp.Or(others...))
	if err == nil {
		return nil
	}
	return &Error{Code: CodeInvalid, Kind: kind, Name: bounds.Clip(name, bounds.ShortName), Detail: err.Error()}
}

func checkPatterns(patterns ...string) error {
	for _, p := range patterns {
		if err := bounds.Bytes("the pattern", p, bounds.Pattern); err != nil {
			return err
		}
	}
	return nil
}

func checkTags(tags []string) error {
	if len(tags) > bounds.Tags {
		return &bounds.Error{What: "the list of tags", Unit: "entries", Limit: bounds.Tags}
	}
	for _, tag := range tags {
		if err := bounds.Bytes("a tag", tag, bounds.Name); err != nil {
			return err
		}
	}
	return nil
}
