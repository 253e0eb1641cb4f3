package node

import (
	"context"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/clienttls"
	"warren/dataplane/info"
)

func (a *adapter) tlsFaults(ctx context.Context, _ admin.None) ([]admin.TLSFault, error) {
	all := a.comebackFaults(ctx, comebackPatience)
	add := func(f admin.TLSFault) {
		if !slices.Contains(all, f) { // several listeners may share a file
			all = append(all, f)
		}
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
