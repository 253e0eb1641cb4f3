package command

// Names of the tools.
const (
	toolCtl         = "rabbitmqctl"
	toolQueues      = "rabbitmq-queues"
	toolDiagnostics = "rabbitmq-diagnostics"
	toolUpgrade     = "rabbitmq-upgrade"
	toolStreams     = "rabbitmq-streams"
	toolPlugins     = "rabbitmq-plugins"
	toolAdmin       = "rabbitmqadmin" // uses the HTTP API, and is implemented in its own package
)

// toolNames maps each subcommand of warren to the tool that it runs.
func toolNames() map[string]string {
	return map[string]string{
		"ctl": toolCtl, "queues": toolQueues, "streams": toolStreams, "diagnostics": toolDiagnostics, "upgrade": toolUpgrade, "plugins": toolPlugins,
	}
}

// commands is the table of all commands of all tools, in the order of the help.
func commands() []command {
	all := []command{
		autocompleteCommand(), helpCommand(), versionCommand(),
		awaitStartupCommand(), stopCommand(),
		awaitOnlineNodesCommand(), clusterStatusCommand(),
		listVHostsCommand(),
		clearPolicyCommand(operatorPolicies()), clearPolicyCommand(userPolicies()), listPoliciesCommand(operatorPolicies()),
		listPoliciesCommand(userPolicies()), setPolicyCommand(operatorPolicies()), setPolicyCommand(userPolicies()),
		deleteQueueCommand(), listQueuesCommand(), purgeQueueCommand(),
		listDeletedCommand(), undeleteCommand(), forgetDeletedCommand(),
		promoteCommand(), rebalanceCommand(), salvageCommand(), transferCommand(),
		cancelSyncQueueCommand(), setSyncThroughputCommand(), syncQueueCommand(),
		listBindingsCommand(), listExchangesCommand(),
		doctorCommand(), pingCommand(), statusCommand(),
	}
	for _, family := range [][]command{
		userCommands(), permissionCommands(), vhostCommands(), limitCommands(), parameterCommands(), shovelCommands(), federationCommands(),
		membershipCommands(), upgradeCommands(),
		clientCommands(), definitionCommands(), diagnosticCommands(), logCommands(), processCommands(), loginCommands(), runtimeCommands(),
		quorumCommands(), streamCommands(), clusterInfoCommands(), ringCommands(), pluginCommands(), absentCommands(),
		operationCommands(), mirroringPolicyCommands(), unsupportedFeatureCommands(), tracingCommands(),
	} {
		all = append(all, family...)
	}
	return all
}

// newTool returns the tool with the given name and its commands. script is the name by which the user called it.
func newTool(name, script string) *tool {
	t := &tool{script: script, name: name}
	for _, cmd := range commands() {
		for _, in := range cmd.tools {
			if in == name {
				t.commands = append(t.commands, cmd)
			}
		}
	}
	return t
}

func allTools() []string {
	return []string{toolCtl, toolQueues, toolStreams, toolDiagnostics, toolUpgrade, toolPlugins}
}
