package broker

import "testing"

func TestConfigurationSaysWhetherLinksAreEncrypted(t *testing.T) {
	for conf, want := range map[string]bool{"": true, "warren.internode.encryption = off": false} {
		inCluster(t, 2, conf, func(t *testing.T, n []*member) {
			for _, m := range n {
				if links := m.links.Connected(); len(links) != 1 || links[0].Encrypted != want {
					t.Errorf("with %q, %s has the links %+v; want encrypted: %t", conf, m.name, links, want)
				}
			}
		})
	}
}
