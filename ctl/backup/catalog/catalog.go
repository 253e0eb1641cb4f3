// Package catalog stores and compares the definitions in a backup: users, virtual hosts, policies, exchanges, queues,
// bindings and parameters (docs/design/backup.md, The catalog). It does no I/O.
//
// A catalog is a list of [Object]. Each object is the commands of package state that create it, so it keeps every byte of
// its names and arguments. Its kind, virtual host, name and detail identify it. [Export] lists a cluster's objects, and
// [Pack] compresses them.
//
// In a restore, wanted objects are those of the backup that were selected, present objects are the cluster's, and absent
// ones are wanted but not present. A transfer is a shovel or a federation upstream. Its buffer is the queue that it
// declares for itself, its site is the cluster's name within that queue's name, and its position is its offset in a source
// stream.
package catalog

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// Object is one definition in the metadata, such as a user, a queue or a binding, with the commands that create it.
type Object = admin.BackupObject

// The kinds of objects. They are stored in backups, and never change.
const (
	User            = "user"
	UserLimits      = "limits of user"
	VHost           = "vhost"
	VHostLimits     = "limits of vhost"
	VHostProtection = "protection of vhost"
	Tracing         = "tracing of vhost"
	Permission      = "permissions of user"
	TopicPermission = "topic permissions of user"
	Global          = "global parameter"
	Parameter       = "parameter"
	Policy          = "policy"
	OperatorPolicy  = "operator policy"
	Exchange        = "exchange"
	Queue           = "queue"
	QueueProtection = "protection of queue"
	QueuePause      = "pause of queue"
	Binding         = "binding"
)

// version is the first byte of a packed catalog.
const version = 1

// Pack compresses objects.
func Pack(objects []Object) ([]byte, error) {
	packed := bytes.NewBuffer([]byte{version})
	w, err := gzip.NewWriterLevel(packed, gzip.BestSpeed)
	if err == nil {
		err = msgpack.NewEncoder(w).Encode(objects)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("compress the catalog: %w", err)
	}
	return packed.Bytes(), nil
}

// Unpack is the reverse of Pack.
func Unpack(packed []byte) (objects []Object, _ error) {
	if len(packed) == 0 || packed[0] != version {
		return nil, fmt.Errorf("the catalog is not of version %d; use a newer release of warren", version)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed[1:]))
	if err != nil {
		return nil, fmt.Errorf("read the catalog: %w", err)
	}
	plain, err := io.ReadAll(io.LimitReader(r, admin.MaxDefinitions+1))
	switch {
	case err != nil:
	case len(plain) > admin.MaxDefinitions:
		err = fmt.Errorf("it has more than %d bytes", admin.MaxDefinitions)
	default:
		err = link.Unmarshal(plain, &objects)
	}
	if err != nil {
		return nil, fmt.Errorf("read the catalog: %w", err)
	}
	return objects, nil
}

// command returns the last command of an object if it is a T.
func command[T state.Command](o Object) (cmd T, ok bool) {
	if len(o.Commands) == 0 {
		return cmd, false
	}
	decoded, _, _, err := state.Decode(o.Commands[len(o.Commands)-1])
	cmd, ok = decoded.(T)
	return cmd, ok && err == nil
}

// UserOf returns the command of an object that is a user.
func UserOf(o Object) (*state.PutUser, bool) { return command[*state.PutUser](o) }

// bindingOf returns an object's binding; ok is false for other kinds of objects.
func bindingOf(o Object) (b state.Binding, ok bool) {
	if o.Kind != Binding {
		return b, false
	}
	if bind, ok := command[*state.Bind](o); ok {
		return bind.Binding, true
	}
	// A binding that is still to get the history of its x-recent-history exchange is named by a ReplayHistory command.
	if owed, ok := command[*state.ReplayHistory](o); ok {
		return owed.Binding, true
	}
	return b, false
}

// Describe names an object for operators, with control characters escaped.
func Describe(o Object) string {
	if b, ok := bindingOf(o); ok {
		return fmt.Sprintf("binding from exchange %q to %s %q with key %q in vhost %q",
			b.Source, b.Kind, b.Destination, b.RoutingKey, b.Vhost)
	}
	switch o.Kind {
	case VHost, VHostLimits, VHostProtection, Tracing:
		return fmt.Sprintf("%s %q", o.Kind, o.VHost)
	case User, UserLimits, Global:
		return fmt.Sprintf("%s %q", o.Kind, o.Name)
	case Parameter:
		return fmt.Sprintf("%s %q in vhost %q", o.Detail, o.Name, o.VHost)
	case TopicPermission:
		return fmt.Sprintf("%s %q for exchange %q in vhost %q", o.Kind, o.Name, o.Detail, o.VHost)
	}
	return fmt.Sprintf("%s %q in vhost %q", o.Kind, o.Name, o.VHost)
}

// AsRestorables returns objects in the form in which a cluster checks them.
func AsRestorables(objects []Object) []check.Restorable {
	named := make([]check.Restorable, len(objects))
	for i, o := range objects {
		named[i] = check.Restorable{Subject: Describe(o), Commands: o.Commands}
	}
	return named
}

// NamedNodes returns the nodes on which a policy places its queues.
func NamedNodes(o Object) (nodes []string) {
	if !IsPolicy(o) {
		return nil
	}
	if set, ok := command[*state.SetPolicy](o); ok {
		_, _, nodes = set.Policy.Definition.Placement()
	}
	return nodes
}
