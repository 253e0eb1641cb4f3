# Runs many command lines of RabbitMQ's tools in one Erlang runtime, because each start of a tool takes a second.
# "rabbitmqctl exec" evaluates this file. COMMANDS names a file with one command line in each line, its words separated by tabs.
# For each, the file ANSWERS gets a line with the exit status, standard output and standard error, the last two in Base64.

alias RabbitMQ.CLI.Core.{Config, Helpers, Output}

print = fn output, command, options ->
  output
  |> Output.format_output(Config.get_formatter(command, options), options)
  |> Output.print_output(Config.get_printer(command, options), options)
end

text_of = fn output -> Enum.map_join(List.flatten([output]), &(Helpers.string_or_inspect(&1) <> "\n")) end

# The tools keep the table of their commands in the application's environment.
forget_commands = fn -> Enum.each([:commands, :commands_core], &Application.delete_env(:rabbitmqctl, &1)) end

run = fn [tool | words], last_tool ->
  if tool != last_tool, do: forget_commands.()
  {:ok, device} = StringIO.open("")

  task =
    Task.async(fn ->
      Process.group_leader(self(), device)
      RabbitMQCtl.exec_command(["--script-name", tool | words], print)
    end)

  result = Task.await(task, :infinity)
  {_, printed} = StringIO.contents(device)

  case result do
    {_, status, nil} -> {status, printed, ""}
    {_, 0, output} -> {0, printed <> text_of.(output), ""}
    {_, status, output} -> {status, printed, text_of.(output)}
    {:error, reason} -> {70, printed, inspect(reason)}
    _ -> {0, printed, ""}
  end
end

{answers, _} =
  System.fetch_env!("COMMANDS")
  |> File.read!()
  |> String.split("\n", trim: true)
  |> Enum.map_reduce(nil, fn line, last_tool ->
    words = String.split(line, "\t")
    {status, stdout, stderr} = run.(words, last_tool)
    {"#{status}\t#{Base.encode64(stdout)}\t#{Base.encode64(stderr)}\n", hd(words)}
  end)

File.write!(System.fetch_env!("ANSWERS"), answers)
