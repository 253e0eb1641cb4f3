package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/clienttls"
	"warren/dataplane/info"
)

// startFault reads the files of TLS with the code of a start, and says why that would fail.
func (a *adapter) startFault() error {
	return errors.Join(a.n.CheckFiles(), checkHTTPS(a.cfg.Config, slog.New(slog.DiscardHandler)))
}

func (a *adapter) tlsFaults(context.Context, admin.None) (all []admin.TLSFault, _ error) {
	add := func(f admin.TLSFault) {
		if !slices.Contains(all, f) { // several listeners may share a file
			all = append(all, f)
		}
	}
	if err := a.startFault(); err != nil {
		add(admin.TLSFault{Kind: admin.TLSStopsStart, Text: err.Error()})
	}
	if err := checkInternodeTrust(a.cfg.Config, a.n.InternodeAddress()); err != nil {
		add(admin.TLSFault{Kind: admin.TLSDistrusted, Text: err.Error()})
	}
	for _, files := range []*clienttls.Files{
		a.n.ClientFiles(""), a.n.ClientFiles(info.PluginWebSTOMP), a.n.ClientFiles(info.PluginWebMQTT),
		a.web.filesOf(tlsOfAPI), a.web.filesOf(tlsOfMetrics),
	} {
		names, none := files.Unlisted(time.Now())
		for _, name := range names {
			add(admin.TLSFault{Kind: admin.TLSUnlisted, Text: name, All: none})
		}
		for _, file := range files.LeftOut() {
			add(admin.TLSFault{Kind: admin.TLSLeftOut, Text: file})
		}
	}
	return all, nil
}

// restartCost says in a clause why this node would not be back after a stop; "" if its files are in order.
func (a *adapter) restartCost() string {
	switch {
	case a.startFault() != nil:
		return "it would not start again, since one of its TLS files cannot be used ('warren doctor' names it)"
	case checkInternodeTrust(a.cfg.Config, a.n.InternodeAddress()) != nil:
		return "the other nodes would refuse its certificate after its start ('warren doctor' says why)"
	}
	return ""
}
