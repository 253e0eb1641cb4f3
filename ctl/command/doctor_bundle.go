package command

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/command/internal/outfile"
	"warren/ctl/monitor/redact"
	"warren/dataplane/base/info"
)

// bundleTimeout is how long one node may take for its part of a bundle.
const bundleTimeout = 20 * time.Second

// writeBundle writes the archive of "warren doctor --bundle" for a bug report. node is nil if the node could not be reached.
func writeBundle(ctx context.Context, c *call, node Client, diagnosis admin.Diagnosis, file string) error {
	if node == nil {
		return errorf(exitUnavailable, "no bundle was written: %s cannot be reached; ask another node with --node", c.node)
	}
	cluster, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(cluster.Nodes, func(n info.Node) bool { return n.Name == cluster.Node }) {
		cluster.Nodes = append(cluster.Nodes, info.Node{Name: cluster.Node}) // the node has not joined the cluster yet
	}
	files := []admin.BundleFile{jsonFile("findings.json", diagnosis), {Name: "findings.txt", Content: []byte(redact.Text(diagnosisText(diagnosis)))}}
	var missing []string
	topology, err := topologyFiles(ctx, node)
	if err != nil {
		missing = append(missing, "queues and policies: "+admin.TextOf(err))
	}
	files = append(files, topology...)
	for _, n := range cluster.Nodes {
		asking, cancel := context.WithTimeout(ctx, bundleTimeout)
		own, err := admin.BundleFiles.All(asking, node, admin.ObjectName{Name: n.Name})
		cancel()
		if err != nil {
			missing = append(missing, n.Name+": "+admin.TextOf(err))
		}
		for _, f := range own {
			files = append(files, admin.BundleFile{Name: path.Join("nodes", url.PathEscape(n.Name), url.PathEscape(f.Name)), Content: f.Content})
		}
	}
	if len(missing) > 0 {
		files = append(files, admin.BundleFile{Name: "missing.txt", Content: []byte(redact.Text(strings.Join(missing, "\n")) + "\n")})
	}
	if err := writeArchive(file, files); err != nil {
		return errorf(exitSoftware, "write the bundle %s: %v", file, err)
	}
	for _, part := range missing {
		c.warn("the bundle lacks " + part)
	}
	print(c.env.Stderr, fmt.Sprintf("Wrote %s with %d files. It names hosts, users and queues, and has no secrets or message bodies.\n", file, len(files)))
	return nil
}

func jsonFile(name string, v any) admin.BundleFile {
	text, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return admin.BundleFile{Name: name + ".error", Content: []byte(err.Error())}
	}
	return admin.BundleFile{Name: name, Content: []byte(redact.JSON(string(text)))}
}

// topologyFiles returns the bundle's files about the copies of all queues and about all policies.
func topologyFiles(ctx context.Context, node Client) ([]admin.BundleFile, error) {
	vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
	if err != nil {
		return nil, err
	}
	var policies []info.Policy
	for _, v := range vhosts {
		for _, list := range []admin.List[admin.ObjectName, info.Policy]{admin.ListPolicies, admin.ListOperatorPolicies} {
			some, err := list.All(ctx, node, admin.ObjectName{VHost: v.Name})
			if err != nil {
				return nil, err
			}
			policies = append(policies, some...)
		}
	}
	copies, err := admin.ListCopies.All(ctx, node, admin.ObjectName{})
	if err != nil {
		return nil, err
	}
	return []admin.BundleFile{jsonFile("queues.json", copies), jsonFile("policies.json", policies)}, nil
}

// writeArchive writes files as a .tar.gz archive. Only its owner can read a new archive.
func writeArchive(file string, files []admin.BundleFile) error {
	if existing, err := os.Lstat(file); err == nil && !existing.Mode().IsRegular() {
		return errors.New("it exists, and is no regular file")
	}
	var out bytes.Buffer
	var err error
	zipped := gzip.NewWriter(&out)
	archive := tar.NewWriter(zipped)
	now := time.Now().Truncate(time.Second) // the tar writer would round the time, possibly into the future
	for _, f := range files {
		header := &tar.Header{Name: path.Join("warren-bundle", f.Name), Mode: 0o600, Size: int64(len(f.Content)), ModTime: now}
		if err = archive.WriteHeader(header); err != nil {
			break
		}
		if _, err = archive.Write(f.Content); err != nil {
			break
		}
	}
	if err = errors.Join(err, archive.Close(), zipped.Close()); err != nil {
		return err
	}
	return outfile.Write(file, out.Bytes(), outfile.New{Mode: 0o600})
}
