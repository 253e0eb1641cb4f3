package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/definitions"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// object is a definition with the fields that say what it is about.
type object struct {
	admin.Definition `json:"-"`

	VHost           string `json:"vhost"`
	Name            string `json:"name"`
	User            string `json:"user"`
	Exchange        string `json:"exchange"`
	Component       string `json:"component"`
	Type            string `json:"type"`
	Source          string `json:"source"`
	Destination     string `json:"destination"`
	DestinationType string `json:"destination_type"`
}

func readObjects(all []admin.Definition) ([]object, error) {
	objects := make([]object, len(all))
	for i, d := range all {
		o := &objects[i]
		if err := json.Unmarshal([]byte(d.JSON), o); err != nil {
			return nil, fmt.Errorf("read a definition of the section %s: %w", d.Section, err)
		}
		if o.Definition = d; d.Section == admin.SectionVHosts {
			o.VHost = o.Name
		}
	}
	return objects, nil
}

// key is the same for two definitions of one thing.
func (o *object) key() [6]string {
	if o.Section == admin.SectionBindings {
		return [6]string{o.Section, o.JSON}
	}
	return [6]string{o.Section, o.VHost, o.Name, o.User, o.Exchange, o.Component}
}

func (o *object) String() string {
	text := fmt.Sprintf("%s: %q", o.Section, o.Name+o.User)
	if o.VHost != "" && o.Section != admin.SectionVHosts {
		text += fmt.Sprintf(" in vhost %q", o.VHost)
	}
	return text
}

// startsTransfers reports whether the definition may set messages moving.
func (o *object) startsTransfers() bool {
	return o.Section == admin.SectionParameters && (o.Component == parameter.ComponentShovel || o.Component == parameter.ComponentUpstream)
}

func exportDefinitions(ctx context.Context, c *cluster) (all []admin.Definition, err error) {
	err = c.anywhere(ctx, func(ctx context.Context, n admin.Node) (err error) {
		all, err = admin.ExportDefinitions.All(ctx, n, admin.None{})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("export the definitions: %w", err)
	}
	return all, nil
}

// EncodeDefinitions makes the definitions of a backup: those of some virtual hosts and their users, or all if vhosts is empty.
func EncodeDefinitions(all []admin.Definition, vhosts []string, version string) (json.RawMessage, error) {
	objects, err := readObjects(all)
	if err != nil {
		return nil, err
	}
	return encodeObjects(ofVHosts(objects, vhosts), version)
}

func encodeObjects(objects []object, version string) ([]byte, error) {
	var text bytes.Buffer
	err := definitions.Write(&text, version, func(add func(admin.Definition) error) error {
		for _, o := range objects {
			if err := add(o.Definition); err != nil {
				return err
			}
		}
		return nil
	})
	return text.Bytes(), err
}

func ofVHosts(objects []object, vhosts []string) []object {
	if len(vhosts) == 0 {
		return objects
	}
	users := map[string]bool{}
	for _, o := range objects {
		if o.User != "" && slices.Contains(vhosts, o.VHost) {
			users[o.User] = true
		}
	}
	return slices.DeleteFunc(objects, func(o object) bool {
		return !slices.Contains(vhosts, o.VHost) && (o.Section != admin.SectionUsers || !users[o.Name])
	})
}

// ofQueue chooses what one queue needs in a cluster that lacks it: the queue or the exchange that owns it, and its bindings with their
// exchanges. Under another name it gets no bindings. A virtual host that is missing comes with its policies.
func ofQueue(objects []object, q archive.Name, newName string, hasVHost bool) (chosen []object, err error) {
	bound := func(o object) bool {
		return newName == "" && o.Section == admin.SectionBindings && o.DestinationType == string(state.KindQueue) && o.Destination == q.Name
	}
	objects = slices.DeleteFunc(objects, func(o object) bool { return o.VHost != q.VHost })
	sources := map[string]bool{}
	for _, o := range objects {
		if bound(o) {
			sources[o.Source] = true
		}
	}
	for _, o := range objects {
		isQueue := o.Section == admin.SectionQueues && o.Name == q.Name
		if isQueue && newName != "" {
			if o, err = renamed(o, newName); err != nil {
				return nil, err
			}
		}
		if isQueue || bound(o) || o.Section == admin.SectionExchanges && (sources[o.Name] || state.OwnQueue(o.Name, o.Type) == q.Name) ||
			!hasVHost && (o.Section == admin.SectionVHosts || o.Section == admin.SectionPolicies) {
			chosen = append(chosen, o)
		}
	}
	return chosen, nil
}

func renamed(o object, name string) (object, error) {
	var fields map[string]json.RawMessage
	err := json.Unmarshal([]byte(o.JSON), &fields)
	if err == nil {
		fields["name"], err = json.Marshal(name)
	}
	if err != nil {
		return o, err
	}
	text, err := json.Marshal(fields)
	o.Name, o.JSON = name, string(text)
	return o, err
}

// absent returns those of the wanted definitions that a cluster lacks, and names those that it has in another form.
func absent(wanted, present []object) (lacking []object, differing []string) {
	has := make(map[[6]string]string, len(present))
	for _, o := range present {
		has[o.key()] = o.JSON
	}
	for _, o := range wanted {
		if text, exists := has[o.key()]; !exists {
			lacking = append(lacking, o)
		} else if text != o.JSON {
			differing = append(differing, o.String())
		}
	}
	return lacking, differing
}

// vhostsIn lists the virtual hosts that a backup defines.
func vhostsIn(b *archive.Backup) (names []string, _ error) {
	var file struct{ VHosts []struct{ Name string } }
	if err := json.Unmarshal(b.Definitions, &file); err != nil {
		return nil, fmt.Errorf("read the definitions of backup %s: %w", b.ID, err)
	}
	for _, v := range file.VHosts {
		names = append(names, v.Name)
	}
	return names, nil
}
