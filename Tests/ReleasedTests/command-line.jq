# What `hsmcluster --experimental-dump-help` promises, one command a line: its arguments by place, its options by name,
# their values and, in parentheses, defaults. "!" marks what has to be given.

# A place or an option, then its values, its default, and whether it may be repeated.
def promises($name):
    ($name + if .isOptional then "" else "!" end),
    (.allValues[]? | $name + .),
    (.defaultValue // empty | $name + "(" + . + ")"),
    (if .isRepeating then $name + "..." else empty end);
def command($path):
    ($path + [.commandName]) as $here
    # A command also accepts the arguments of its default subcommand.
    | .defaultSubcommand as $default
    | .arguments += [.subcommands[]? | select(.commandName == $default) | .arguments[]?]
    | [.arguments[]? | select(.kind == "positional")] as $positional
    | [range($positional | length) as $place | $positional[$place] | promises("<\($place + 1)>")] as $places
    | [.arguments[]? | select(.kind != "positional") | . as $option | .names[]
        | (if .kind == "long" then "--" else "-" end) + .name + (if $option.kind == "option" then "=" else "" end)
        | . as $name | $option | promises($name)] as $options
    | ([$here | join(" ")] + $places + $options | map(gsub(" "; "_")) | join(" ")),
      (.subcommands[]? | command($here));
.command | command([])
