package management

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/metadata/base/bounds"
)

// parameters returns the runtime parameters that the user may see. Operator policies have paths of their own.
func (r *request) parameters() ([]info.Parameter, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	var all []info.Parameter
	err := admin.ListParameters.Each(r.Context(), r.node(), admin.AccessQuery{}, func(p info.Parameter) error {
		component, ofComponent := r.path["component"]
		vhost, ofVHost := r.path["vhost"]
		if r.canSeeVHost(p.VHost) && (!ofComponent || p.Component == component) && (!ofVHost || p.VHost == vhost) {
			all = append(all, p)
		}
		return nil
	})
	return all, err
}

func (r *request) listParameters() (any, error) {
	all, err := r.parameters()
	return list[info.Parameter]{all: all}, err
}

func (r *request) findParameter() (info.Parameter, bool, error) {
	all, err := r.parameters()
	i := slices.IndexFunc(all, func(p info.Parameter) bool { return p.Name == r.path["name"] })
	if err != nil || i < 0 {
		return info.Parameter{}, false, err
	}
	return all[i], true, nil
}

func (r *request) getParameter() (any, error) {
	p, ok, err := r.findParameter()
	if err == nil && !ok {
		err = notFound()
	}
	return p, err
}

func (r *request) putParameter() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("value")
	}
	if err != nil {
		return nil, err
	}
	_, existed, err := r.findParameter()
	if err == nil {
		err = r.checkPrecondition(existed, r.path["component"], r.path["name"])
	}
	if err != nil {
		return nil, err
	}
	return changed(existed), admin.SetParameter.Do(r.Context(), r.node(), admin.ParameterChange{
		VHost: r.path["vhost"], Component: r.path["component"], Name: r.path["name"], Value: string(b["value"]),
	})
}

func (r *request) deleteParameter() (any, error) {
	p, ok, err := r.findParameter()
	if err == nil && !ok {
		err = notFound()
	}
	if err != nil {
		return nil, err
	}
	return done, admin.ClearParameter.Do(r.Context(), r.node(), admin.ParameterName{VHost: p.VHost, Component: p.Component, Name: p.Name})
}

// getDefinitions exports the definitions of all durable objects. If the path names a virtual host, it exports only that one's objects,
// without their vhost field.
func (r *request) getDefinitions() (any, error) {
	vhost, one := r.path["vhost"]
	var b bytes.Buffer
	err := definitions.Write(&b, r.api.cfg.ProductVersion, func(add func(admin.Definition) error) error {
		return admin.ExportDefinitions.Each(r.Context(), r.node(), admin.None{}, func(d admin.Definition) error {
			if !one {
				return add(d)
			}
			inside, text, err := within(d, vhost)
			if err != nil || !inside {
				return err
			}
			return add(admin.Definition{Section: d.Section, JSON: text})
		})
	})
	if err != nil {
		return nil, err
	}
	var file map[string]json.RawMessage
	if err := json.Unmarshal(b.Bytes(), &file); err != nil {
		return nil, err
	}
	if one {
		for _, section := range clusterSections() {
			delete(file, section)
		}
	}
	return file, nil
}

// clusterSections returns the sections of a definitions file that do not belong to a single virtual host's export.
func clusterSections() []string {
	return []string{
		admin.SectionUsers, admin.SectionVHosts, admin.SectionPermissions, admin.SectionTopicPermissions, admin.SectionGlobals,
	}
}

// within reports whether a definition belongs to a virtual host, and returns its JSON without the vhost field.
func within(d admin.Definition, vhost string) (bool, string, error) {
	var object body
	if err := info.JSON(d.JSON).Read(&object); err != nil {
		return false, "", err
	}
	name, err := object.text("vhost")
	if slices.Contains(clusterSections(), d.Section) || err != nil || name != vhost {
		return false, "", err
	}
	delete(object, "vhost")
	text, err := object.with(nil)
	return true, text, err
}

// postDefinitions imports a definitions file, from the body or from a form, completely or not at all. If the path names a virtual host, the
// objects need not name it. With dry_run, it only reports what an import would do.
func (r *request) postDefinitions() (any, error) {
	f, err := r.definitionsFile()
	if err != nil {
		return nil, err
	}
	report, err := admin.ApplyDefinitions.Ask(r.Context(), r.node(), f)
	switch {
	case err != nil:
		return nil, err
	case f.DryRun:
		return report, nil
	case !report.Imported:
		refused := badRequest("nothing was imported: %s", report.Refusals())
		refused.more = map[string]any{"report": report}
		return nil, refused
	}
	return done, nil
}

// definitionsFile reads the uploaded definitions and the import options in the query.
func (r *request) definitionsFile() (f admin.DefinitionsFile, err error) {
	text, err := r.uploadedFile()
	if err != nil {
		return f, err
	}
	if len(bytes.TrimSpace(text)) == 0 {
		text = []byte("{}")
	}
	if err := r.admitImport(text); err != nil {
		return f, err
	}
	all, err := definitions.Parse(text)
	if _, ok := errors.AsType[*definitions.SyntaxError](err); ok {
		return f, badRequest("failed_to_parse_json")
	} else if err != nil {
		return f, badRequest("%v", err)
	}
	if vhost, one := r.path["vhost"]; one {
		if text, err = stripForVHostImport(all); err != nil {
			return f, err
		}
		f.VHost = vhost
	}
	q := r.URL.Query()
	f.DryRun, err = queryFlag(q, "dry_run")
	if err == nil {
		f.SkipUnsupported, err = queryFlag(q, "skip_unsupported")
	}
	if err == nil {
		f.WithChanges, err = queryFlag(q, "changes")
	}
	if err != nil {
		return f, err
	}
	if f.MapNodes, err = config.ParseNodeMap(q.Get("map_nodes")); err != nil {
		return f, badRequest("map_nodes: %v", err)
	}
	f.Packed, err = admin.PackDefinitions(text)
	return f, err
}

// stripForVHostImport rewrites definitions for an import into one virtual host: it drops the cluster-wide sections and every vhost field.
func stripForVHostImport(all []admin.Definition) ([]byte, error) {
	file := map[string][]json.RawMessage{}
	for _, d := range all {
		if slices.Contains(clusterSections(), d.Section) {
			continue
		}
		if err := bounds.CheckJSON("an entry", d.JSON); err != nil {
			return nil, badRequest("%s: %v", d.Section, err)
		}
		var object body
		if err := info.JSON(d.JSON).Read(&object); err != nil {
			return nil, badRequest("%s: %v", d.Section, err)
		}
		maps.DeleteFunc(object, func(key string, _ json.RawMessage) bool { return strings.EqualFold(key, "vhost") })
		one, err := object.with(nil)
		if err != nil {
			return nil, err
		}
		file[d.Section] = append(file[d.Section], json.RawMessage(one))
	}
	return json.Marshal(file)
}

// uploadedFile returns the request's body, or the file in it if it is a form.
func (r *request) uploadedFile() ([]byte, error) {
	kind, parameters, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || !strings.HasPrefix(kind, "multipart/") {
		return r.raw, nil
	}
	form := multipart.NewReader(bytes.NewReader(r.raw), parameters["boundary"])
	for {
		part, err := form.NextPart()
		if errors.Is(err, io.EOF) {
			return nil, badRequest("the form has no file")
		} else if err != nil {
			return nil, badRequest("the form cannot be read: %v", err)
		}
		if part.FormName() == "file" || part.FileName() != "" {
			text, err := io.ReadAll(part)
			if err != nil {
				return nil, badRequest("the form cannot be read: %v", err)
			}
			return text, nil
		}
	}
}
