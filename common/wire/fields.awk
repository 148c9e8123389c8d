# fields: writes fields.h, the numbers of all fields of the protocols, from the code that protoc-c
# generated. LOG_ATTACH__CONSUMER is the number of LogAttach.consumer. They are macros, so that a
# new field changes only the code that uses it.
BEGIN {
    print "#ifndef COMMON_WIRE_FIELDS_H\n#define COMMON_WIRE_FIELDS_H"
}
/ ProtobufCFieldDescriptor railgun__/ {
    message = $4
    sub(/^railgun__/, "", message)
    sub(/field_descriptors.*/, "", message)
}
/^    "/ {
    name = $1
    gsub(/[",]/, "", name)
    getline
    print "#define " toupper(message name) " " ($1 + 0)
}
END {
    print "#endif"
}
