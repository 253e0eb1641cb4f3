// Package configured makes definitions of a node's configuration: those to load at its start, and the defaults of new
// virtual hosts.
package configured

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// Load reads and checks the definitions that the configuration names.
func Load(ctx context.Context, cfg *config.Config) ([]admin.Definition, error) {
	if err := checkDefaults(cfg); err != nil {
		return nil, err
	}
	if cfg.ImportsFirstData() { // a new cluster imports its default user and virtual hosts
		return firstDefinitions(cfg), nil
	}
	definitions, err := readDefinitions(cfg.Definitions)
	if err != nil {
		return nil, err
	}
	fetched, err := fetchDefinitions(ctx, cfg.DefinitionsServer)
	if err != nil {
		return nil, err
	}
	definitions = append(definitions, fetched...)
	hasUser := slices.ContainsFunc(definitions, func(d admin.Definition) bool { return d.Section == admin.SectionUsers })
	switch lacksUser := cfg.LoadsDefinitions() && !hasUser; {
	case lacksUser && cfg.Private:
		definitions = withDefaultAccess(definitions, *cfg)
	case lacksUser && cfg.DefinitionsAddUser:
		definitions = slices.Insert(definitions, 0, defaultUser(cfg))
	}
	return definitions, checkDefinitions(definitions, cfg)
}

// withDefaultAccess adds the default user and virtual host to definitions, and that user's permissions in each virtual host.
func withDefaultAccess(definitions []admin.Definition, cfg config.Config) []admin.Definition {
	cfg.FurtherVHosts = nil
	for _, d := range definitions {
		var vhost struct{ Name string }
		// The import reports a definition that cannot be read.
		if d.Section == admin.SectionVHosts && json.Unmarshal([]byte(d.JSON), &vhost) == nil {
			cfg.FurtherVHosts = append(cfg.FurtherVHosts, vhost.Name)
		}
	}
	return slices.Concat(firstDefinitions(&cfg), definitions)
}

// readDefinitions reads the file of definitions that the configuration names, or all files of that directory whose
// names end in .json, in the order of their names. An empty path has none.
func readDefinitions(path string) (all []admin.Definition, err error) {
	if path == "" {
		return nil, nil
	}
	files := []string{path}
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("load_definitions: %w", err)
	}
	if info.IsDir() {
		if files, err = textfile.Find(path, "*.json"); err != nil {
			return nil, fmt.Errorf("load_definitions: %w", err)
		}
	}
	for _, file := range files {
		text, err := textfile.ReadWithin(file, admin.MaxDefinitions)
		if err != nil {
			return nil, fmt.Errorf("load_definitions: %w", err)
		}
		some, err := definitions.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("load_definitions: %s: %w", file, err)
		}
		all = append(all, some...)
	}
	return all, nil
}

// checkDefinitions finds the faults in definitions that do not depend on the cluster's state, so that a node with a bad file never begins
// to serve clients.
func checkDefinitions(all []admin.Definition, cfg *config.Config) error {
	if cfg.DefinitionsSkip { // refused definitions are skipped at the import
		return nil
	}
	r := check.File(all, state.New(), check.Options{WithoutMetadata: true, Hash: Hasher(cfg)}) // the node has not started yet
	return Refused(&r.Report)
}

// Refused is an error with a line for each definition that is refused, or nil.
func Refused(r *admin.ImportReport) error {
	if r.Refused == 0 {
		return nil
	}
	var b strings.Builder
	for _, l := range r.Lines {
		if l.Outcome == admin.ImportRefused {
			b.WriteString("\n  " + l.String())
		}
	}
	return fmt.Errorf("import the definitions that load_definitions names: nothing was imported, since %d are refused "+
		"(warren.load_definitions.skip_unsupported leaves them out):%s", r.Refused, b.String())
}
