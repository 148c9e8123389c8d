# commands: lists the tables of commands that these C files define (base/command.h).
BEGIN { print "#include \"adminctl/base/command.h\"" }
/^const struct command [a-z_0-9]+\[\] =/ {
    print "extern const struct command " $4 ";"
    tables = tables substr($4, 1, length($4) - 2) ", "
}
END { print "const struct command *const command_tables[] = {" tables "NULL};" }
