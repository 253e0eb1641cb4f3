package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
)

// This file has the doctor's checks of what needs regular maintenance: certificates and revocation lists, log files, stray data, backups,
// restores and versions. Most of these faults do no harm yet, but would at the next restart or the next loss of data.

// oldBackup is the age of the last backup at which a nightly one has been missed. The alert WarrenBackupOld uses the same threshold.
const oldBackup = 26 * time.Hour

// checkCertificates reports the certificates that are due for renewal, unusable, or not valid yet.
func (e *examination) checkCertificates() {
	for _, n := range e.Cluster.Nodes {
		seen := map[[3]string]bool{} // several listeners may share a file
		for _, c := range e.Reports[n.Name].Certificates {
			due := c.Fault != "" || !c.Unused && !c.RenewalDue().After(e.Now) // Unused: an authority whose expiry affects nobody
			if key := [3]string{c.File, c.Subject, c.PEM}; due && !seen[key] {
				seen[key] = true
				e.add(e.expiring(n.Name, c))
				if c.Fault != "" && !c.NotAfter.IsZero() && !c.NotAfter.After(e.Now) { // report the key mismatch as well as the expiry
					e.add(keyMismatchFinding(n.Name, c))
				}
			}
		}
		// A second pass finds the certificates that are not due, but not valid yet.
		for _, c := range e.Reports[n.Name].Certificates {
			if key := [3]string{c.File, c.Subject, c.PEM}; !seen[key] && !c.Authority && c.NotBefore.After(e.Now) {
				seen[key] = true
				e.add(e.expiring(n.Name, c))
			}
		}
	}
}

// expiring returns the finding for a certificate that expires soon, has expired, is not valid yet, or cannot be used. c.Fault says why the
// file does not fit its key, c.Part means that the entry stands for a damaged part of an otherwise readable file, c.Replaced that the file
// has changed since the node loaded this certificate, and NotAfter is zero if the certificate could not be read.
func (e *examination) expiring(node string, c admin.Certificate) admin.Finding {
	f := admin.Finding{
		Kind: "certificate", Severity: admin.SeverityWarning, Node: node,
		Summary: "A certificate of " + node + " expires in " + admin.FormatDuration(c.NotAfter.Sub(e.Now)),
		Cause:   fmt.Sprintf("%s in %s (%s) is valid until %s.", c.Subject, c.File, c.Protocol, c.NotAfter.UTC().Format(time.RFC3339)),
		Remedy:  "Replace the file. New connections use it without a restart.", Command: Command("rabbitmq-diagnostics", node, "certificates"),
	}
	if c.Protocol == "clustering" {
		f.Remedy = "Replace the file and restart the node, which reads it only at its start."
	}
	switch {
	case c.Part && c.Fault == "":
		f.Summary = "A certificate of " + node + " cannot be read"
		f.Cause = "A part of " + c.File + " is damaged or cut off, so handshakes that need that certificate fail."
	case c.NotAfter.IsZero():
		f.Summary, f.Cause = "A certificate of "+node+" cannot be read", c.File+" is missing, unreadable or damaged, so the next start fails."
	case c.Fault != "" && c.NotAfter.After(e.Now):
		f = keyMismatchFinding(node, c)
	case c.NotBefore.After(e.Now):
		f.Severity, f.Summary = admin.SeverityCritical, "A certificate of "+node+" is not valid yet"
		f.Cause = fmt.Sprintf("%s in %s (%s) is valid from %s.", c.Subject, c.File, c.Protocol, c.NotBefore.UTC().Format(time.RFC3339))
	case !c.NotAfter.After(e.Now):
		f.Summary = "A certificate of " + node + " has expired"
		if !c.Authority { // it is not known whether a client depends on an authority
			f.Severity = admin.SeverityCritical
		}
	}
	if c.Replaced {
		f.Cause += " The file has changed, but the node still uses this certificate."
		f.Remedy = "Fix the listener's certificate, key and authorities. The log says which file cannot be used."
		if c.Protocol == "clustering" {
			f.Remedy = "Restart the node, which reads the file only at its start."
		}
	}
	return f
}

// keyMismatchFinding returns the finding for a certificate that does not match its key.
func keyMismatchFinding(node string, c admin.Certificate) admin.Finding {
	return admin.Finding{
		Kind: "certificate", Severity: admin.SeverityWarning, Node: node, Summary: "A certificate of " + node + " cannot be used with its key",
		Cause:  c.File + ": " + c.Fault + ". The listener goes on with the pair that it had, and the next start fails.",
		Remedy: "Install the certificate and its key together.", Command: Command("rabbitmq-diagnostics", node, "certificates"),
	}
}

// checkTLSFaults reports the faults that show only when a node's TLS files are checked together, such as a next start that would fail.
func (e *examination) checkTLSFaults() {
	for _, n := range e.Cluster.Nodes {
		report := e.Reports[n.Name]
		for _, fault := range report.TLSFaults {
			// A peer that is silent or of another version has a finding of its own.
			if fault.Kind == admin.TLSUnchecked || alreadyReported(report, fault, e.Now) {
				continue
			}
			if e.Limited && fault.Kind == admin.TLSStopsStart { // the error may quote definitions of any virtual host
				fault.Text = "One of its files cannot be used"
			}
			e.add(tlsFinding(n.Name, fault))
		}
	}
}

// alreadyReported says whether a finding about a single certificate or revocation list already covers a fault.
func alreadyReported(r admin.NodeReport, fault admin.TLSFault, now time.Time) bool {
	switch fault.Kind {
	case admin.TLSStopsStart:
		for line := range strings.Lines(fault.Text) { // one line for each listener
			if !slices.ContainsFunc(r.Certificates, func(c admin.Certificate) bool {
				return (c.Fault != "" || c.NotAfter.IsZero() && !c.Part) && strings.Contains(line, c.File)
			}) {
				return false
			}
		}
		return true
	case admin.TLSMissingCRL:
		return slices.ContainsFunc(r.Lists, func(l admin.RevocationList) bool {
			return l.Issuer == fault.Text && !l.Until.IsZero() && !l.Until.After(now)
		})
	}
	return false
}

// tlsFinding returns the finding for one fault of a node's TLS files.
func tlsFinding(node string, fault admin.TLSFault) admin.Finding {
	f := admin.Finding{
		Kind: "next_start", Severity: admin.SeverityWarning, Node: node, Summary: node + " would not start again",
		Cause: strings.ReplaceAll(fault.Text, "\n", "; ") + ".", Remedy: "Fix the file before the node stops, and check it on that host.",
		Command: "warren check-config",
	}
	switch fault.Kind {
	case admin.TLSCheckPending: // the definitions for the next start are still being checked
		f.Severity, f.Summary, f.Cause = admin.SeverityNote, "The next start of "+node+" is not fully checked", "It is unknown "+f.Cause
		f.Remedy = "Ask again in a few seconds."
	case admin.TLSRejectsClients:
		f.Kind, f.Summary = "certificate", node+" would turn all clients away after its next start"
	case admin.TLSRejectedByPeers:
		f.Summary = "The other nodes would refuse " + node + " after its next start"
		f.Remedy = "Before it stops, give it a cookie and a certificate that the running nodes accept. " +
			"They learn of a new authority only when they restart."
	case admin.TLSMissingCRL:
		f.Kind = "certificate"
		f.Summary, f.Cause = "A revocation list of "+node+" is missing", "It has no current list of "+fault.Text+", whose clients are refused."
		f.Remedy = "Put the authority's current list into warren.crl.directories, or take the authority out of cacertfile."
		f.Command = Command("rabbitmq-diagnostics", node, "log_tail")
		if fault.All {
			f.Severity = admin.SeverityCritical
		}
	case admin.TLSUnusableTrustFile:
		f.Kind = "certificate"
		f.Summary, f.Cause = "A file in the trust store of "+node+" cannot be used", "The clients of "+fault.Text+" are refused."
		f.Remedy, f.Command = "Replace or remove the file. The node notices that by itself.", Command("rabbitmq-diagnostics", node, "log_tail")
	}
	return f
}

// checkRevocationLists warns of a certificate revocation list that is unusable, expired, or in the last tenth of its validity. The margin is
// relative because some lists are issued for a day, and some for a year.
func (e *examination) checkRevocationLists() {
	for _, n := range e.Cluster.Nodes {
		for _, l := range e.Reports[n.Name].Lists {
			f := admin.Finding{
				Kind: "certificate", Severity: admin.SeverityWarning, Node: n.Name,
				Cause:   fmt.Sprintf("The list of %s in %s is valid until %s.", l.Issuer, l.File, l.Until.UTC().Format(time.RFC3339)),
				Remedy:  "Put the authority's current list there. New connections use it without a restart.",
				Command: Command("rabbitmq-diagnostics", n.Name, "log_tail"),
			}
			switch left := l.Until.Sub(e.Now); {
			case l.Fault != "":
				f.Summary, f.Cause = "A revocation list of "+n.Name+" cannot be used", l.File+": "+l.Fault+"."
			case l.Until.IsZero() || left > l.Until.Sub(l.From)/10:
				continue
			case left > 0:
				f.Summary = "A revocation list of " + n.Name + " expires in " + admin.FormatDuration(left)
			default:
				f.Summary = "A revocation list of " + n.Name + " has expired"
				if l.Needed {
					f.Severity, f.Cause = admin.SeverityCritical, f.Cause+" That authority's clients are refused."
				}
			}
			e.add(f)
		}
	}
}

// checkLogFiles reports the log files that cannot be written.
func (e *examination) checkLogFiles() {
	for _, n := range e.Cluster.Nodes {
		for _, fault := range e.Reports[n.Name].Status.LogFaults {
			e.add(admin.Finding{
				Kind: "log_file", Severity: admin.SeverityWarning, Node: n.Name, Summary: "A log file of " + n.Name + " takes no lines",
				Cause: fault + ".", Remedy: "Fix its disk, or make room there. The node goes on without the file meanwhile.",
				Command: Command("rabbitmq-diagnostics", n.Name, "log_tail"),
			})
		}
	}
}

// checkStrayData reports a data directory outside its container's volume, and data that a node has found but does not use.
func (e *examination) checkStrayData() {
	for _, n := range e.Cluster.Nodes {
		if cause := e.Reports[n.Name].Status.DataMisplaced; cause != "" {
			e.add(admin.Finding{
				Kind: "stray_data", Severity: admin.SeverityWarning, Node: n.Name, Summary: "The data of " + n.Name + " are outside its volume",
				Cause: cause, Remedy: "Stop the container, and move the directory from another one that has its volumes (--volumes-from).",
				Command: Command("rabbitmq-diagnostics", n.Name, "status"),
			})
		}
		for _, note := range e.Reports[n.Name].Status.DataNotes {
			e.add(admin.Finding{
				Kind: "stray_data", Severity: admin.SeverityNote, Node: n.Name, Summary: n.Name + " has found data that it does not use",
				Cause: note, Remedy: "Delete them once nobody needs them. The node looks again at its next start.",
				Command: Command("rabbitmq-diagnostics", n.Name, "status"),
			})
		}
	}
}

// checkBackups reports a cluster whose last complete backup is old, or that has none.
func (e *examination) checkBackups() {
	f := admin.Finding{Command: "warren backup create -n " + why.Quote(e.Cluster.Node) + " DIRECTORY"}
	switch age := e.Now.Sub(e.LastBackup); {
	case e.Cluster.Knowledge.Age < 0: // the node may not have caught up with the metadata yet
		return
	case e.LastBackup.IsZero():
		f.Kind, f.Severity, f.Summary = "no_backup", admin.SeverityNote, "The cluster has no complete backup yet"
		f.Cause, f.Remedy = "Copies protect against a lost node, but not against a deleted queue or a lost site.", "Make one every night."
	case age > oldBackup:
		f.Kind, f.Severity, f.Summary = "backup_old", admin.SeverityWarning, "The last complete backup is "+admin.FormatDuration(age)+" old"
		f.Cause, f.Remedy = "The job that makes backups has not run, or its backups were partial or could not be uploaded.", "Make one now, and read what it says."
	default:
		return
	}
	e.add(f)
}

// checkRestores reports each unfinished restore, with the command that resumes it.
func (e *examination) checkRestores() {
	for _, r := range e.Restores {
		command := "warren backup restore -n " + why.Quote(e.Cluster.Node) + " DIRECTORY"
		for _, option := range r.Options {
			command += " " + why.Quote(option)
		}
		e.add(admin.Finding{
			Kind: "restore_unfinished", Severity: admin.SeverityWarning,
			Summary: fmt.Sprintf("The restore of backup %q is not finished", r.Backup),
			Cause: "It is still running, was interrupted, or has met an obstacle. Queues may lack messages, and the " +
				"shovels, links and due or dead messages that it holds wait. Its targets take dead letters beyond their length limits.",
			Remedy:  "Unless it is running, repeat it. To give it up, clear the global parameter " + why.Quote(r.Name) + ".",
			Command: command,
		})
	}
}

// checkVersions warns of nodes that run different versions, or else of feature flags that could be enabled.
func (e *examination) checkVersions() {
	nodes := map[string][]string{}
	for _, n := range e.Outlook.Nodes {
		nodes[n.Versions.Software] = append(nodes[n.Versions.Software], n.Name)
	}
	var disabled []string
	lacking := false // whether a node lacks a flag; two builds may have the same version number
	for _, flag := range e.Cluster.FeatureFlags {
		if flag.State != "enabled" {
			disabled = append(disabled, flag.Name)
			lacking = lacking || !e.allSupport(flag.Name)
		}
	}
	switch {
	case len(nodes) > 1 || lacking:
		var parts []string
		for _, version := range slices.Sorted(maps.Keys(nodes)) {
			parts = append(parts, version+" runs on "+strings.Join(nodes[version], ", "))
		}
		if len(nodes) == 1 {
			parts = append(parts, "some of these builds lack feature flags that others have")
		}
		e.add(admin.Finding{
			Kind: "mixed_versions", Severity: admin.SeverityWarning, Summary: "The nodes run different versions",
			Cause: "Version " + strings.Join(parts, "; ") + ".", Remedy: "Finish the upgrade, node by node.", Command: e.ctl("cluster_status"),
		})
	case len(disabled) > 0 && e.Cluster.Knowledge.Age >= 0:
		e.add(admin.Finding{
			Kind: "flags_disabled", Severity: admin.SeverityWarning, Summary: "Some feature flags are disabled",
			Cause:  "All nodes support " + strings.Join(disabled, ", ") + ". The features and corrections behind a flag wait for it.",
			Remedy: "Enable them once you no longer need to go back to the previous version.", Command: e.ctl("enable_feature_flag", "all"),
		})
	}
}

func (e *examination) allSupport(flag string) bool {
	for _, n := range e.Outlook.Nodes {
		if !slices.Contains(n.Versions.Features, flag) {
			return false
		}
	}
	return true
}
