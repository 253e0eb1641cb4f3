// Package pcre compiles regular expressions with the meaning that they have in RabbitMQ: that of PCRE 8 as Erlang builds it. A pattern and a
// name are strings of bytes, and letters, digits and case are those of ISO 8859-1.
//
// The engine is regexp2, whose own dialect is .NET's. [Translate] therefore parses a pattern itself, and writes it anew in the few constructs
// on which both agree: every class, escape and option becomes an explicit set of characters. What it cannot express is refused: recursion,
// branch resets, conditions other than a group, callouts, backtracking verbs, (*UTF8) and \X.
//
// testdata/erlang.txt holds Erlang's answers; TestAgainstErlang (build tag compare) writes it, and tries random patterns.
package pcre
