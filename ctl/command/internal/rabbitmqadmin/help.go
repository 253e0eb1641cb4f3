package rabbitmqadmin

import (
	"fmt"
	"strings"
)

// Help describes all options and commands.
func Help() string {
	return newOptions().set.FlagUsages() + "\n" + commands()
}

// commands describes all commands.
func commands() string {
	var b strings.Builder
	var all []string
	for _, l := range listKinds {
		all = append(all, l.name)
	}
	fmt.Fprintf(&b, "Subcommands:\n\n  list %s [COLUMN ...]\n  show overview [COLUMN ...]\n", strings.Join(all, "|"))
	for _, k := range objectKinds {
		fmt.Fprintf(&b, "  declare %s%s\n", k.name, describe(k.declared))
	}
	for _, k := range objectKinds {
		by := k.deletedBy
		if by == nil {
			by = required("name")
		}
		fmt.Fprintf(&b, "  delete %s%s\n", k.name, describe(by))
	}
	b.WriteString(`  close connection name=...
  purge queue name=...
  export FILE
  import FILE
  publish routing_key=... [payload=... properties=... exchange=... payload_encoding=...]
  get queue=... [count=... ackmode=... payload_file=... encoding=...]

Without payload, "publish" reads standard input. With payload_file, "get" writes the payload of one message there.
A configuration file has a section for each node, with the long options as lines such as hostname = HOST.`)
	return b.String()
}

// describe formats a command's arguments for the help, with the optional ones in brackets.
func describe(all []argument) string {
	var needed, others []string
	for _, a := range all {
		if a.needed {
			needed = append(needed, " "+a.name+"=...")
		} else {
			others = append(others, a.name+"=...")
		}
	}
	text := strings.Join(needed, "")
	if len(others) > 0 {
		text += " [" + strings.Join(others, " ") + "]"
	}
	return text
}

// completion is a script for bash.
func completion() string {
	var listed, made []string
	for _, l := range listKinds {
		listed = append(listed, l.name)
	}
	for _, k := range objectKinds {
		made = append(made, k.name)
	}
	return fmt.Sprintf(`_rabbitmqadmin() {
  local words
  case "${COMP_WORDS[COMP_CWORD-1]}" in
    list) words="%s" ;;
    declare|delete) words="%s" ;;
    show) words=overview ;;
    close) words=connection ;;
    purge) words=queue ;;
    export|import) COMPREPLY=($(compgen -f -- "$2")); return ;;
    *) words="list show declare delete close purge export import publish get help" ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "$2"))
}
complete -F _rabbitmqadmin rabbitmqadmin`, strings.Join(listed, " "), strings.Join(made, " "))
}
