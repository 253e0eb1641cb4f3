#!/usr/bin/env escript
%% Writes NAME.config for each NAME.conf: the Erlang terms that an installed RabbitMQ makes of it, less the defaults.
%%
%%   ERL_LIBS=RABBITMQ_HOME/plugins escript translate.escript *.conf
%%
%% RabbitMQ insists that ca.pem, cert.pem, key.pem and definitions.json exist; they may be empty.
main(Files) ->
    logger:set_primary_config(level, error),
    Schema = cuttlefish_schema:files(filelib:wildcard(os:getenv("ERL_LIBS") ++ "/*/priv/schema/*.schema")),
    Defaults = cuttlefish_generator:map(Schema, []),
    [translate(Schema, Defaults, File) || File <- Files].

translate(Schema, Defaults, File) ->
    Terms = without(Defaults, cuttlefish_generator:map(Schema, cuttlefish_conf:file(File))),
    ok = file:write_file(File ++ "ig", io_lib:format("%% Written by translate.escript.~n~120p.~n", [Terms])).

without([_ | _] = Defaults, Terms) -> [{Key, without(proplists:get_value(Key, Defaults), Value)} || {Key, Value} <- Terms -- Defaults];
without(_, Value) -> Value.
