# settings: reads settings.txt and writes settings.h. For the row `stream dedup.window_ms`, that has
# SPEC_STREAM_DEDUP_WINDOW (the row's number), ..._DEFAULT and ..._LIMIT. For each kind, it has the
# initialisers SPEC_STREAM_ROWS (struct spec_field) and SPEC_STREAM_OPTIONS (for adminctl).
# With the manual's page as a second file, it writes that page with new tables instead.
BEGIN {
    n = split("s 1000 m 60000 h 3600000 d 86400000 y 31536000000 KiB 1024 MiB 1048576", words)
    for (i = 1; i < n; i += 2) factor[words[i]] = words[i + 1]
    factor["EiB"] = 2 ^ 60
    factor[""] = 1
}
function fail(reason) {
    print "settings.txt: " reason > "/dev/stderr"
    failed = 1
    exit 1
}
function words_from(first,    i, text) {
    for (i = first; i <= NF; i++) text = text (i > first ? " " : "") $i
    return text
}
function has_flag(r, flag) { return index(row[r, "flags"], flag) != 0 }
function is_text(r) { return type[r] == "text" || type[r] == "name" }

# --- the header ---
function c_number(text,    unit, power) {
    if (text ~ /^[A-Z]/) return text
    gsub(/,/, "", text)
    if (split(text, power, "^") == 2) return sprintf("%.0fU", power[1] ^ power[2])
    unit = text
    sub(/^[0-9]+/, "", unit)
    if (!(unit in factor)) fail("not a number: " text)
    return sprintf("%.0fU", substr(text, 1, length(text) - length(unit)) * factor[unit])
}
function c_default(r,    items, i, n, text) {
    text = row[r, "default"]
    n = split(names[r], items)
    for (i = 1; i <= n; i++) if (items[i] == text) return i - 1
    if (type[r] != "list") return c_number(text)
    n = split(text, items, ",")
    for (i = 1; i <= n; i++) text = (i > 1 ? text ", " : "") c_number(items[i])
    return "{" (n == 0 ? 0 : text) "}"
}
function c_place(r,    steps, n, part, message, text) {
    n = split(path[r], steps, ".")
    part = n == 2 ? steps[1] : kind[r]
    message = "Railgun__" toupper(substr(part, 1, 1)) substr(part, 2) (part == "start" ? "" : "Spec")
    text = ".part = SPEC_PART_" (n == 2 ? toupper(part) : "TOP")
    text = text ", .at = offsetof(" message ", " steps[n] ")"
    if (is_text(r)) return text
    text = text ", .has = offsetof(" message ", " (type[r] == "list" ? "n_" : "has_") steps[n] ")"
    return type[r] == "list" ? text : text ", .size = sizeof(((" message " *) 0)->" steps[n] ")"
}
function c_row(r, id,    text, list, items) {
    text = sprintf(".path = \"%s\", .type = SPEC_%s, .class_ = SPEC_%s, .min = %s, .max = %s_LIMIT",
                   path[r], toupper(type[r]), toupper(row[r, "class"]), c_number(low[r]), id)
    if (is_text(r)) {
        text = text ", .slot = " texts[kind[r]]++
    } else if (type[r] == "list") {
        text = text ", .slot = " list_slots[kind[r]]++
        text = text ", .normal = " split(row[r, "default"], items, ",")
        text = text ", .normal_list = (const uint64_t[]) " id "_DEFAULT"
    } else {
        text = text ", .normal = " id "_DEFAULT"
    }
    list = names[r]
    gsub(/ /, "\", \"", list)
    if (type[r] == "named") text = text ", .names = (const char *const[]){\"" list "\"}"
    return "[" id "] = {" text ", .is_sparse = " has_flag(r, "sparse") ", .place = {" c_place(r) "}}"
}
function c_option(r,    option, target, help) {
    split(row[r, "option"], option)
    target = path[r]
    sub(/_ms$/, "", target) # without this ending, the value needs a unit
    help = row[r, "help"]
    sub(/%\)/, row[r, "default"] ")", help)
    return "{\"" substr(option[1], 3) "\", \"" target "\", \"" option[2] "\", \"" help "\"}"
}
function add(list, item) { lists[list] = lists[list] " \\\n    " item "," }
function largest(counts,    k, most) {
    for (k in counts) if (counts[k] > most) most = counts[k]
    return most
}
function put_header(    r, id, prefix, member, k) {
    print "#ifndef COMMON_WIRE_SETTINGS_H\n#define COMMON_WIRE_SETTINGS_H"
    for (r = 1; r <= rows; r++) {
        if (number[r] >= count[kind[r]] || seen[kind[r], number[r]]++)
            fail("bad number of " path[r] ": the newest row must have " (count[kind[r]] - 1))
        prefix = "SPEC_" toupper(kind[r]) "_"
        id = prefix toupper(path[r])
        sub(/\./, "_", id)
        sub(/_(MS|US|PERCENT)$/, "", id)
        print "#define " id " " number[r] "\n#define " id "_LIMIT " c_number(high[r])
        if (!is_text(r)) print "#define " id "_DEFAULT " c_default(r)
        if (type[r] == "number" && high[r] !~ /^[A-Z]/ && c_default(r) + 0 > c_number(high[r]) + 0)
            fail("the default of " path[r] " is above its limit")
        add(prefix "ROWS", c_row(r, id))
        if (!is_text(r))
            add(prefix "NORMALS", "{\"" path[r] "\", " \
                (type[r] == "list" ? id "_DEFAULT}" : "{" id "_DEFAULT}}"))
        if (row[r, "option"] != "") add(prefix "OPTIONS", c_option(r))
        member = path[r]
        sub(/.*\./, "", member)
        if (has_flag(r, "hidden")) add("SPEC_NAMES_HIDDEN", "\"" member "\"")
    }
    for (k in count) print "#define SPEC_" toupper(k) "_FIELD_COUNT " count[k]
    for (k in lists) print "#define " k lists[k]
    print "#define SPEC_FIELDS_MAX " largest(count) "\n#define SPEC_TEXTS_MAX " largest(texts)
    print "#define SPEC_LISTS_MAX " largest(list_slots) "\n#endif"
}

# --- the manual ---
function cell(r, column, text) {
    if ((r, "manual " column) in row) text = row[r, "manual " column]
    return text == "" ? " |" : " " text " |"
}
function range(r,    text) {
    if (names[r] != "" || high[r] ~ /^[A-Z]/) return ""
    text = high[r]
    sub(/y$/, " years", text)
    if (!sub(/.iB/, " &", text) && is_text(r)) text = text " bytes"
    return low[r] == "0" ? text : low[r] " to " text
}
function meaning(r,    text) {
    text = row[r, "help"]
    gsub(/^true: |; '': .*| \(default[^)]*\)/, "", text)
    if (row[r, "class"] == "immutable") text = text ". *Fixed*"
    return has_flag(r, "hidden") ? text ". Not shown" : text
}
function put_table(of_kind,    r, option, normal) {
    print "| option | field | default | range | meaning |\n| --- | --- | --- | --- | --- |"
    for (r = 1; r <= rows; r++) {
        if (kind[r] != of_kind || row[r, "help"] == "") continue
        normal = type[r] == "named" ? "`" row[r, "default"] "`" : row[r, "default"]
        printf "|%s", cell(r, "option", split(row[r, "option"], option) ? "`" option[1] "`" : "")
        printf " `%s` |%s", path[r], cell(r, "default", normal)
        print cell(r, "range", range(r)) cell(r, "meaning", meaning(r))
    }
}
FNR != NR {
    if (/^## /) section = tolower(substr($2, 1, length($2) - 1))
    if (!/^\|/ || !(section in count)) print
    else if (!written[section]++) put_table(section)
    next
}

# --- the rows ---
/^#/ || NF == 0 { next }
/^(stream|group|exchange) [a-z_.]+ = [0-9]+ (number|list|bool|named|text|name)( |$)/ {
    r = ++rows
    kind[r] = $1; path[r] = $2; number[r] = $4 + 0; type[r] = $5
    count[$1]++
    row[r, "class"] = "dynamic"
    low[r] = $5 == "number" || $5 == "list" ? $6 : "0"
    high[r] = $5 == "name" ? "NAME_SIZE_MAX" : $NF
    row[r, "default"] = is_text(r) || $5 == "list" ? "" : "0"
    if ($5 == "bool" || $5 == "named") {
        names[r] = $5 == "bool" ? "false true" : words_from(6)
        if (gsub(/[()]/, "", names[r])) low[r] = "1"
        high[r] = split(names[r], words) - 1
        row[r, "default"] = words[1]
    }
    next
}
/^  (default|class|option|help) / || /^  flags( sparse| hidden)+$/ {
    row[r, key = $1] = words_from(2)
    next
}
/^  manual (option|default|range|meaning) / { row[r, key = $1 " " $2] = words_from(3); next }
/^    / { row[r, key] = row[r, key] " " words_from(1); next }
{ fail("line " FNR " is not understood") }
END { if (!failed && ARGC == 2) put_header() }
