package management

// endpoints returns the table of all paths below /api. Each method of a path names the right that it requires, a description for the
// documentation, and its handler. docs/reference/http-api.md lists the paths too, and a test compares the two. The rights user, policies,
// monitor and admins require the tags management, policymaker, monitoring and administrator, and anyUser requires no login. inVHost and
// policyInVHost are user and policies together with permissions in the path's virtual host. secret marks a response with passwords or their
// hashes, which is sent only after the metadata leader has confirmed the user's rights.
func (a *API) endpoints() []endpoint {
	all := clusterEndpoints()
	for _, some := range [][]endpoint{
		healthEndpoints(), vhostEndpoints(), userEndpoints(), queueEndpoints(), memberEndpoints(), exchangeEndpoints(), clientEndpoints(), policyEndpoints(),
		signOnEndpoints(), nodeEndpoints(), mqttEndpoints(),
	} {
		all = append(all, some...)
	}
	return all
}

func clusterEndpoints() []endpoint {
	return []endpoint{
		{"overview", []method{get(user, "totals, versions and listeners of the cluster", (*request).overview)}},
		{"live", []method{get(user, "the answers to several paths, and again when they change: ?get=PATH&every=SECONDS", (*request).live)}},
		{"whoami", []method{get(user, "the user's name and tags", (*request).whoAmI)}},
		{"access", []method{get(user, "the virtual hosts whose objects the user sees, does not see, and may declare", (*request).getAccess)}},
		{"access/queues/{vhost}/{name}", []method{get(inVHost, "the user's permissions for a queue", (*request).getQueueAccess)}},
		{"access/exchanges/{vhost}/{name}", []method{get(inVHost, "the user's permissions for an exchange", (*request).getExchangeAccess)}},
		{"cluster-name", []method{
			get(user, "the cluster's name", (*request).getClusterName), put(admins, "set it", (*request).setClusterName),
		}},
		{"nodes", []method{get(monitor, "all nodes", (*request).listNodes)}},
		{"nodes/{node}", []method{get(monitor, "one node; with ?memory=true its use of memory", (*request).getNode)}},
		{"nodes/{node}/memory", []method{get(monitor, "its use of memory in bytes", (*request).getMemory)}},
		{"nodes/{node}/memory/relative", []method{get(monitor, "its use of memory in percent", (*request).getRelativeMemory)}},
		{"auth/attempts/{node}", []method{
			get(monitor, "logins of clients to a node", (*request).listAttempts), remove(monitor, "count anew", (*request).resetAttempts),
		}},
		{"auth/attempts/{node}/source", []method{
			get(monitor, "the same by user and address, while the node tracks them", (*request).listAttemptsBySource),
			remove(monitor, "count anew", (*request).resetAttempts),
		}},
		{"nodes/{node}/drain", []method{post(admins, "put it into maintenance", (*request).drain)}},
		{"nodes/{node}/revive", []method{post(admins, "take it out of maintenance", (*request).revive)}},
		{"freshness", []method{get(user, "how current this node's knowledge of the cluster is", (*request).getFreshness)}},
		{"findings", []method{get(user, "what is wrong or risky, as `warren doctor` lists it", (*request).listFindings)}},
		{"what-if/change", []method{post(user, "the [effects](rules/changes.md#over-http) of the request that the body describes", (*request).tryChange)}},
		{"what-if/stop/{node}", []method{get(monitor, "what would become of the cluster and its queues if it stopped (or `reason`: failure, lost-disk, removal)", (*request).whatIfStop)}},
		{"what-if/zone/{zone}", []method{get(monitor, "what would become of queues if all nodes of the zone failed", (*request).whatIfZone)}},
		{"feature-flags", []method{get(user, "feature flags", (*request).listFeatureFlags)}},
		{"feature-flags/{flag}/enable", []method{put(admins, "enable a feature flag", (*request).enableFeatureFlag)}},
		{"deprecated-features", []method{get(user, "always empty", (*request).emptyList)}},
		{"deprecated-features/used", []method{get(user, "always empty", (*request).emptyList)}},
		{"extensions", []method{get(user, "always empty", (*request).emptyList)}},
		{"adoptions", []method{get(admins, "virtual hosts that are taken over from another cluster", (*request).listAdoptions)}},
		{"shovels", []method{get(monitor, "shovels and their status", (*request).listShovels)}},
		{"shovels/{vhost}", []method{get(monitor, "those of a virtual host", (*request).listShovels)}},
		{"shovels/vhost/{vhost}/{name}", []method{
			get(monitor, "one shovel, in a list", (*request).getShovel), remove(policyInVHost, "delete it", (*request).deleteShovel),
		}},
		{"shovels/vhost/{vhost}/{name}/restart", []method{remove(policyInVHost, "reconnect it now", (*request).restartShovel)}},
		{"federation-links", []method{get(monitor, "links from upstreams to queues and exchanges", (*request).listLinks)}},
		{"federation-links/{vhost}", []method{get(monitor, "those of a virtual host", (*request).listLinks)}},
		{"federation-links/state/down", []method{get(monitor, "links that are down", (*request).listLinksDown)}},
		{"federation-links/{vhost}/state/down", []method{get(monitor, "those of a virtual host", (*request).listLinksDown)}},
		{"federation-links/vhost/{vhost}/{id}/{node}/restart", []method{remove(policyInVHost, "reconnect a link now", (*request).restartLink)}},
		{"shovel-status", []method{get(policies, "`shovels` for those who may define them", (*request).listShovels)}},
		{"federation-status", []method{get(policies, "`federation-links` for those who may define them", (*request).listLinks)}},
		{"rebalance/queues", []method{post(admins, "spread masters over the nodes", (*request).rebalance)}},
		{applyPath, []method{
			post(admins, "make the cluster match a file of definitions, as `warren apply` does, and answer with the differences (409 if refused). The options are `?dry_run=true`, `?prune=true`, `?accept=KIND[:NAME],…`, `?owner=`, `?vhost=` and `?map_nodes=`", (*request).applyTopology),
		}},
		{"definitions", []method{
			get(admins|secret, "export all definitions", (*request).getDefinitions), post(admins, "import a file as a whole, or nothing of it (400 with a report). `?dry_run=true` answers with the report alone, to which `?changes=true` adds the differences, `?skip_unsupported=true` leaves out what is refused, `?map_nodes=old=new,…` maps the nodes that policies name", (*request).postDefinitions),
		}},
		{"definitions/{vhost}", []method{
			get(admins|secret, "export the definitions of a virtual host", (*request).getDefinitions), post(admins, "import a file into it, in the same ways", (*request).postDefinitions),
		}},
		{"all-configuration", []method{
			get(admins|secret, "old name of definitions", (*request).getDefinitions), post(admins, "", (*request).postDefinitions),
		}},
	}
}

func (r *request) emptyList() (any, error) { return []any{}, nil }

func healthEndpoints() []endpoint {
	return []endpoint{
		{"health/checks/alarms", []method{get(user, "no alarm in the cluster", (*request).checkAlarms)}},
		{"health/checks/local-alarms", []method{get(user, "no alarm on this node", (*request).checkLocalAlarms)}},
		{"health/checks/virtual-hosts", []method{get(user, "all virtual hosts run", (*request).checkVHosts)}},
		{"health/checks/metadata-store/initialized", []method{get(user, "this node has caught up with the metadata", (*request).checkMetadata)}},
		{"health/checks/metadata-store/initialized/with-data", []method{
			get(user, "the same, and there is a virtual host", (*request).checkMetadataHasData),
		}},
		{"health/checks/node-is-mirror-sync-critical", []method{
			get(user, "no queue would lose its last synchronised copy with this node", (*request).checkCritical),
		}},
		{"health/checks/node-is-quorum-critical", []method{
			get(user, "no quorum queue would be without a majority without this node", (*request).checkQuorumCritical),
		}},
		{"health/checks/port-listener/{port}", []method{get(user, "this node listens on a port", (*request).checkPort)}},
		{"health/checks/protocol-listener/{protocol}", []method{get(user, "this node has a listener for a protocol", (*request).checkProtocol)}},
		{"health/checks/certificate-expiration/{within}/{unit}", []method{
			get(user, "no certificate of this node expires within so many days, weeks, months or years", (*request).checkCertificates),
		}},
		{"health/checks/reached-target-cluster-size", []method{
			get(anyUser, "all configured nodes have joined, and a majority is up; needs no login", (*request).checkClusterSize),
		}},
		{"health/checks/ready-to-serve-clients", []method{get(anyUser, "this node serves clients; needs no login", (*request).checkInService)}},
		{"health/checks/is-in-service", []method{get(anyUser, "the same", (*request).checkInService)}},
		{"health/checks/below-node-connection-limit", []method{
			get(anyUser, "this node has fewer clients than connection_max; needs no login", (*request).checkConnections),
		}},
		{"healthchecks/node", []method{get(user, "this node runs and has no alarm", (*request).checkNode)}},
		{"healthchecks/node/{node}", []method{get(user, "a node runs and has no alarm", (*request).checkNode)}},
		{"aliveness-test/{vhost}", []method{get(inVHost, "a message can be published and fetched; passes during an alarm", (*request).checkAliveness)}},
	}
}

func vhostEndpoints() []endpoint {
	return []endpoint{
		{"vhosts", []method{get(user, "virtual hosts", (*request).listVHosts)}},
		{"vhosts/{name}", []method{
			get(admins, "one virtual host", (*request).getVHost), put(admins, "create or change it", (*request).putVHost),
			remove(admins, "delete it with everything in it", (*request).deleteVHost),
		}},
		{"vhosts/{vhost}/permissions", []method{get(admins, "permissions in it", (*request).listVHostPermissions)}},
		{"vhosts/{vhost}/topic-permissions", []method{get(admins, "topic permissions in it", (*request).listVHostTopicPermissions)}},
		{"vhosts/{vhost}/connections", []method{get(inVHost, "connections to it", (*request).listVHostConnections)}},
		{"vhosts/{vhost}/channels", []method{get(inVHost, "channels in it", (*request).listVHostChannels)}},
		{"vhosts/{vhost}/deletion/protection", []method{
			post(admins, "protect it from deletion", (*request).protect), remove(admins, "let it be deleted again", (*request).protect),
		}},
		{"vhosts/{vhost}/start/{node}", []method{post(admins, "does nothing: virtual hosts always run", (*request).startVHost)}},
		{"vhost-limits", []method{get(user, "limits of virtual hosts", (*request).listVHostLimits)}},
		{"vhost-limits/{vhost}", []method{get(user, "limits of one", (*request).listVHostLimits)}},
		{"vhost-limits/{vhost}/{limit}", []method{
			put(admins, "set max-connections, max-queues or max-bytes", (*request).putVHostLimit), remove(admins, "remove it", (*request).deleteVHostLimit),
		}},
	}
}

func userEndpoints() []endpoint {
	return []endpoint{
		{"users", []method{get(admins|secret, "users", (*request).listUsers)}},
		{"users/without-permissions", []method{get(admins|secret, "users without permissions", (*request).listUsersWithoutPermissions)}},
		{"users/bulk-delete", []method{post(admins, "delete users", (*request).deleteUsers)}},
		{"users/{user}", []method{
			get(admins|secret, "one user", (*request).getUser), put(admins, "create or replace a user", (*request).putUser),
			remove(admins, "delete a user", (*request).deleteUser),
		}},
		{"users/{user}/change", []method{post(admins, "change only the password or the tags that are given", (*request).changeUser)}},
		{"users/{user}/permissions", []method{get(admins, "a user's permissions", (*request).listPermissions)}},
		{"users/{user}/topic-permissions", []method{get(admins, "a user's topic permissions", (*request).listTopicPermissions)}},
		{"permissions", []method{get(admins, "permissions", (*request).listPermissions)}},
		{"permissions/{vhost}/{user}", []method{
			get(admins, "a user's permissions in a virtual host", (*request).getPermission), put(admins, "set them", (*request).putPermission),
			remove(admins, "remove them", (*request).deletePermission),
		}},
		{"topic-permissions", []method{get(admins, "topic permissions", (*request).listTopicPermissions)}},
		{"topic-permissions/{vhost}/{user}", []method{
			get(admins, "a user's topic permissions in a virtual host", (*request).getTopicPermissions),
			put(admins, "set those for an exchange", (*request).putTopicPermission),
			remove(admins, "remove them all", (*request).deleteTopicPermissions),
		}},
		{"topic-permissions/{vhost}/{user}/{exchange}", []method{
			get(admins, "the same list", (*request).getTopicPermissions), put(admins, "set those that the body names", (*request).putTopicPermission),
			remove(admins, "remove those for an exchange", (*request).deleteTopicPermissions),
		}},
		{"user-limits", []method{get(admins, "limits of users", (*request).listUserLimits)}},
		{"user-limits/{user}", []method{get(admins, "limits of one", (*request).listUserLimits)}},
		{"user-limits/{user}/{limit}", []method{
			put(admins, "set max-connections or max-channels", (*request).putUserLimit), remove(admins, "remove it", (*request).deleteUserLimit),
		}},
	}
}

func queueEndpoints() []endpoint {
	return []endpoint{
		{"queues", []method{get(user, "queues", (*request).listQueues)}},
		{"queues/detailed", []method{get(user, "the same", (*request).listQueues)}},
		{"queues/{vhost}", []method{get(inVHost, "queues of a virtual host", (*request).listQueues)}},
		{"queues/{vhost}/{name}", []method{
			get(inVHost, "one queue, with its consumers", (*request).getQueue), put(inVHost, "declare it", (*request).putQueue),
			remove(inVHost, "delete it; ?if-empty=true, ?if-unused=true", (*request).deleteQueue),
		}},
		{"queues/{vhost}/{name}/contents", []method{remove(inVHost, "purge it", (*request).purgeQueue)}},
		{"queues/{vhost}/{name}/get", []method{post(inVHost, "get messages", (*request).getMessages)}},
		{"queues/{vhost}/{name}/peek", []method{post(inVHost, "peek at messages without changing the queue", (*request).peek)}},
		{"queues/{vhost}/{name}/move", []method{post(inVHost, "move messages to another queue, or dead letters back to theirs", (*request).move)}},
		{"queues/{vhost}/{name}/messages/count", []method{post(inVHost, "count selected messages", (*request).countSelected)}},
		{"queues/{vhost}/{name}/messages/list", []method{post(inVHost, "list selected messages", (*request).listSelected)}},
		{"queues/{vhost}/{name}/messages/move", []method{post(inVHost, "move selected messages", (*request).moveSelected)}},
		{"queues/{vhost}/{name}/messages/delete", []method{post(inVHost, "delete selected messages", (*request).deleteSelected)}},
		{"queues/{vhost}/{name}/messages/tasks", []method{get(inVHost, "the moves, deletions and replays of the last hour", (*request).getTasks)}},
		{"queues/{vhost}/{name}/messages/tasks/{task}", []method{
			get(inVHost, "one of them", (*request).getTasks), remove(inVHost, "cancel it", (*request).cancelTask),
		}},
		{"queues/{vhost}/{name}/removed", []method{remove(inVHost, "erase the messages that it has removed", (*request).forgetRemoved)}},
		{"queues/{vhost}/{name}/removed/count", []method{post(inVHost, "count messages that it has removed", (*request).countRemoved)}},
		{"queues/{vhost}/{name}/removed/list", []method{post(inVHost, "list messages that it has removed", (*request).listRemoved)}},
		{"queues/{vhost}/{name}/removed/replay", []method{post(inVHost, "replay messages that it has removed", (*request).replayRemoved)}},
		{"queues/{vhost}/{name}/alter", []method{post(inVHost, "change its arguments, type or durability in place", (*request).alterQueue)}},
		{"queues/{vhost}/{name}/bindings", []method{get(inVHost, "its bindings", (*request).listQueueBindings)}},
		{"queues/{vhost}/{name}/actions", []method{post(admins, "pause, resume, sync, cancel_sync, transfer or promote", (*request).actOnQueue)}},
		{"queues/{vhost}/{name}/deletion/protection", []method{
			post(admins, "protect it from deletion and purges", (*request).protect), remove(admins, "let it be deleted again", (*request).protect),
		}},
		{"queues/{vhost}/{name}/ring", []method{get(inVHost, "its copies, the reasons for their state, and what happens if its master fails", (*request).getRing)}},
		{"removed/{vhost}/count", []method{post(inVHost, "count the messages that its queues have removed", (*request).countRemoved)}},
		{"removed/{vhost}/list", []method{post(inVHost, "list the messages that its queues have removed", (*request).listRemoved)}},
		{"deleted", []method{get(user, "deleted queues and virtual hosts that can be undeleted; ?vhost= lists each queue of one", (*request).listDeleted)}},
		{"deleted/vhosts/{name}", []method{
			post(admins, "undelete a virtual host; ?id=", (*request).undelete), remove(admins, "destroy it for good; ?id=", (*request).forgetDeleted),
		}},
		{"deleted/queues/{vhost}/{name}", []method{
			post(inVHost, "undelete a queue; ?id=", (*request).undelete), remove(inVHost, "destroy it for good; ?id=", (*request).forgetDeleted),
		}},
		{"copies", []method{get(user, "where the copies of queues are, those at risk first", (*request).listCopies)}},
		{"events", []method{get(user, "what happened to nodes, queues and policies; ?since=, ?until=, ?kind=, ?vhost=, ?queue=, ?limit=", (*request).listEvents)}},
		{"incidents", []method{get(user, "the same events, put together by their causes; the same parameters", (*request).listIncidents)}},
		{"synchronisations", []method{get(user, "queues with mirrors that are not synchronised, and how far they are", (*request).listSynchronisations)}},
	}
}

func exchangeEndpoints() []endpoint {
	return []endpoint{
		{"exchanges", []method{get(user, "exchanges", (*request).listExchanges)}},
		{"exchanges/{vhost}", []method{get(inVHost, "exchanges of a virtual host", (*request).listExchanges)}},
		{"exchanges/{vhost}/{name}", []method{
			get(inVHost, "one exchange", (*request).getExchange), put(inVHost, "declare it", (*request).putExchange),
			remove(inVHost, "delete it; ?if-unused=true", (*request).deleteExchange),
		}},
		{"exchanges/{vhost}/{name}/dependents", []method{
			get(inVHost, "whose dead letter or alternate exchange it is", (*request).getExchangeDependents),
		}},
		{"exchanges/{vhost}/{name}/publish", []method{post(inVHost, "publish a message", (*request).publish)}},
		{"exchanges/{vhost}/{name}/bindings/source", []method{get(inVHost, "bindings from it", (*request).listBindingsFrom)}},
		{"exchanges/{vhost}/{name}/bindings/destination", []method{get(inVHost, "bindings to it", (*request).listBindingsTo)}},
		{"bindings", []method{get(user, "bindings", (*request).listBindings)}},
		{"bindings/{vhost}", []method{get(inVHost, "bindings of a virtual host", (*request).listBindings)}},
		{"bindings/{vhost}/e/{source}/{kind}/{destination}", []method{
			get(inVHost, "bindings between an exchange and a queue (q) or an exchange (e)", (*request).listBindingsBetween),
			post(inVHost, "bind", (*request).bind),
		}},
		{"bindings/{vhost}/e/{source}/{kind}/{destination}/{properties}", []method{
			get(inVHost, "one binding, by its properties_key", (*request).getBinding), remove(inVHost, "unbind", (*request).unbind),
		}},
	}
}

func clientEndpoints() []endpoint {
	return []endpoint{
		{"connections", []method{get(user, "connections; without the tag monitoring the user's own", (*request).listConnections)}},
		{"connections/{name}", []method{
			get(user, "one connection", (*request).getConnection),
			remove(user, "close it; the header X-Reason is what the client is told", (*request).closeConnection),
		}},
		{"connections/{name}/channels", []method{get(user, "its channels", (*request).listConnectionChannels)}},
		{"connections/username/{user}", []method{
			get(user, "a user's connections", (*request).listUserConnections), remove(user, "close them", (*request).closeUserConnections),
		}},
		{"channels", []method{get(user, "channels", (*request).listChannels)}},
		{"channels/{name}", []method{get(user, "one channel, with its consumers", (*request).getChannel)}},
		{"consumers", []method{get(user, "consumers", (*request).listConsumers)}},
		{"consumers/{vhost}", []method{get(inVHost, "consumers of a virtual host", (*request).listConsumers)}},
	}
}

func policyEndpoints() []endpoint {
	users, operators := userPolicies(), operatorPolicies()
	return []endpoint{
		{"policies", []method{get(user, "policies", users.list)}},
		{"policies/{vhost}", []method{get(inVHost, "policies of a virtual host", users.list)}},
		{"policies/{vhost}/{name}", []method{
			get(policyInVHost, "one policy", users.get), put(policyInVHost, "set it", users.put), remove(policyInVHost, "remove it", users.remove),
		}},
		{"what-if/policy/{vhost}/{name}", []method{post(policyInVHost, "what setting a policy would do", users.try)}},
		{"what-if/no-policy/{vhost}/{name}", []method{get(policyInVHost, "what queues would lose without the policy", users.tryRemoval)}},
		{"what-if/no-operator-policy/{vhost}/{name}", []method{get(policyInVHost, "the same for an operator policy", operators.tryRemoval)}},
		{"what-if/operator-policy/{vhost}/{name}", []method{post(policyInVHost, "what setting an operator policy would do", operators.try)}},
		{"operator-policies", []method{get(user, "operator policies", operators.list)}},
		{"operator-policies/{vhost}", []method{get(inVHost, "operator policies of a virtual host", operators.list)}},
		{"operator-policies/{vhost}/{name}", []method{
			get(policyInVHost, "one operator policy", operators.get), put(admins, "set it", operators.put), remove(admins, "remove it", operators.remove),
		}},
		{"parameters", []method{get(policies|secret, "runtime parameters", (*request).listParameters)}},
		{"parameters/{component}", []method{get(policies|secret, "those of a component", (*request).listParameters)}},
		{"parameters/{component}/{vhost}", []method{get(policyInVHost|secret, "those in a virtual host", (*request).listParameters)}},
		{"parameters/{component}/{vhost}/{name}", []method{
			get(policyInVHost|secret, "one parameter", (*request).getParameter), put(policyInVHost, "set it", (*request).putParameter),
			remove(policyInVHost, "remove it", (*request).deleteParameter),
		}},
		{"global-parameters", []method{get(policies, "global parameters", (*request).listGlobalParameters)}},
		{"global-parameters/{name}", []method{
			get(policies, "one global parameter", (*request).getGlobalParameter),
			put(admins, "set it", (*request).putGlobalParameter), remove(admins, "remove it", (*request).deleteGlobalParameter),
		}},
	}
}
