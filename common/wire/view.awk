# view: reads NAME.pb-c.c, which protoc-c generated, and writes NAME.view.h and NAME.view.c beside
# it. view.h describes the result. frame.c reads a Frame, batch.c checks a RecordBatch, and es.c
# checks the messages of topics.
BEGIN {
    c_type["BOOL"] = "bool"
    c_type["UINT32"] = "uint32_t"
    c_type["UINT64"] = c_type["FIXED64"] = "uint64_t"
    c_type["BYTES"] = c_type["STRING"] = c_type["MESSAGE"] = "struct span"
}
FNR == 1 {
    stem = FILENAME
    sub(/\.pb-c\.c$/, "", stem)
    header = stem ".view.h"
    source = stem ".view.c"
    sub(/.*\//, "", stem)
    print "#pragma once\n#include \"common/wire/view.h\"" > header
    print "#include \"common/wire/" stem ".view.h\"" > source
}
function fail(reason)
{
    print stem ".proto: " view ": " reason > "/dev/stderr"
    exit 1
}
# The last word of the next line.
function next_word()
{
    getline
    gsub(/[&),]/, "")
    return $NF
}
function view_of(symbol)
{
    sub(/^railgun__/, "", symbol)
    sub(/__(field_)?descriptor.*/, "", symbol)
    return symbol "_view"
}
# Add a member to the struct, and return its position. Small members come last, to avoid padding.
function member(type, name)
{
    if (!((view, name) in declared)) {
        declared[view, name] = 1
        size = type == "bool" || type == "uint32_t" ? type : "large"
        members[size] = members[size] "    " type " " name ";\n"
    }
    return "offsetof(struct " view ", " name ")"
}
/^static const .*__default_value = / {
    sub(/;/, "")
    default_of[$4] = $NF
}
/ railgun__[a-z0-9_]*__field_descriptors( NULL|\[)/ && !/railgun__frame__/ {
    view = view_of($1 == "#define" ? $2 : $4)
    rows = defaults = ""
    count = 0
    split("", members)
}
view != "" && /^    "/ {
    number = next_word()
    is_repeated = next_word() ~ /REPEATED/
    kind = substr(next_word(), length("PROTOBUF_C_TYPE_") + 1)
    kind = kind == "ENUM" ? "UINT32" : kind
    oneof = next_word()
    name = next_word()
    nested = view_of(next_word())
    preset = next_word()
    if (!(kind in c_type) || (preset != "NULL" && !(preset in default_of))) {
        fail("views do not support the type or the default of " name)
    }
    if (++count > 64 || number + 0 > 65535) {
        fail("a view has at most 64 fields, with numbers up to 65535")
    }
    row = number ", VIEW_" kind ", " is_repeated
    row = row ", " member(is_repeated ? "struct view_list" : c_type[kind], name)
    row = row ", " (is_repeated ? 0 : member("bool", "has_" name))
    row = row ", " (oneof ~ /_case$/ ? member("uint32_t", oneof) : 0)
    if (kind == "MESSAGE" && nested !~ /^(frame|record_batch|es_message|es_deliver)_view$/) {
        print "extern const struct view_type " nested "_type;" > source
        row = row ", " member("const struct " nested " *", name "_view") ", &" nested "_type"
    }
    rows = rows "    {" row "},\n"
    defaults = defaults (preset != "NULL" ? "." name " = " default_of[preset] ", " : "")
}
view != "" && /^const ProtobufCMessageDescriptor / {
    print "struct " view " {\n    struct span encoded;" > header
    print members["large"] members["uint32_t"] members["bool"] "};\nVIEW_DECLARE(" view ")" > header
    print "static const struct view_field " view "_fields[] = {\n" rows "    {0}};" > source
    defaults = defaults != "" ? "&(const struct " view "){" defaults "}" : "NULL"
    print "const struct view_type " view "_type = {sizeof(struct " view "), " defaults ", " \
        view "_fields, " count "};\nVIEW_DEFINE(" view ")" > source
    view = ""
}
