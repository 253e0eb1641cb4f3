package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions"
)

// A backup has its definitions twice: as a catalog, from which it is restored, and as JSON, for import_definitions and
// for releases before 0.3.

// object is a JSON definition with the fields that identify its virtual host, name and user.
type object struct {
	admin.Definition `json:"-"`

	VHost string `json:"vhost"`
	Name  string `json:"name"`
	User  string `json:"user"`
}

// readObjects parses the identifying fields of each definition.
func readObjects(all []admin.Definition) ([]object, error) {
	objects := make([]object, len(all))
	for i, d := range all {
		o := &objects[i]
		if err := json.Unmarshal([]byte(d.JSON), o); err != nil {
			return nil, fmt.Errorf("read a definition of the section %s: %w", d.Section, err)
		}
		o.Definition = d
		if d.Section == admin.SectionVHosts {
			o.VHost = o.Name
		}
	}
	return objects, nil
}

func exportDefinitions(ctx context.Context, c *cluster) (all []admin.Definition, err error) {
	err = c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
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

// encodeObjects writes objects as a definitions file.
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

// ofVHosts keeps the definitions of some virtual hosts and of the users with permissions there; all if vhosts is empty.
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

// saveDefinitions stores the cluster's definitions in a backup, as JSON and as a catalog. earlier are the cluster's objects from before the
// cut. The shovels' positions are taken from them, because a position must not be ahead of the messages that the backup has of the shovel's
// destination.
func (c *backupJob) saveDefinitions(ctx context.Context, b *archive.Backup, earlier []catalog.Object) error {
	all, err := exportDefinitions(ctx, c.cluster)
	if err != nil {
		return err
	}
	if b.Definitions, err = EncodeDefinitions(all, b.VHosts, c.Version); err != nil {
		return err
	}
	objects, err := exportCatalog(ctx, c.cluster)
	if err != nil {
		return err
	}
	if err := catalog.SetPositions(objects, earlier); err != nil {
		return err
	}
	b.Catalog, err = catalog.Pack(catalog.OfVHosts(objects, b.VHosts))
	return err
}

// exportCatalog returns all objects of the cluster.
func exportCatalog(ctx context.Context, c *cluster) (all []catalog.Object, err error) {
	err = c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
		all, err = admin.BackupObjects.All(ctx, n, admin.None{})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("export the metadata: %w", err)
	}
	return all, nil
}
