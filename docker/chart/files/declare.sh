#!/bin/sh
# declare.sh: gives the cluster the users and streams of the chart's values, and fills the Secrets
# of the users. It runs beside tierd in the first pod, and reports to await.sh through `memory`.
# It deletes only users that were declared before, and never a stream.
# shellcheck source=docker/chart/files/pod.sh
. "${0%/*}/pod.sh"
declared=${POD_DECLARED:-/etc/railgun-chart/declared}
UNAVAILABLE=5 # the exit code of adminctl when a later attempt may succeed

# try COMMAND...: runs it, and keeps the worst outcome of this pass in `status`.
try() {
    "$@" && return 0
    case $? in
    "$UNAVAILABLE" | 124 | 137) status=$UNAVAILABLE ;; # the others: the time limit of ctl
    *) [ "$status" != 0 ] || status=1 ;;
    esac
    return 1
}
remember() { printf '{"data": {%s}}' "$1" | patch "$memory" || return "$UNAVAILABLE"; }
encoded() { printf '"%s": "%s"' "$1" "$(printf %s "$2" | base64 -w 0)"; }
public_keys() { echo "$1" | { while openssl x509 -noout -pubkey 2> /dev/null; do :; done; }; }
is_listed() { echo "$users" | grep -qF "{\"name\": \"$1\","; }

ensure_user() { # NAME NAMESPACE ROLES RULES-FILE
    if ! is_listed "$1"; then
        made=$(ctl -N "$2" user add "$1" ${3:+--role "$3"} --rules-file "$4")
        return
    fi
    line=$(echo "$users" | grep -F "{\"name\": \"$1\",")
    if ! echo "$line" | grep -qF "\"namespace\": \"$2\""; then
        echo "user $1 exists in another namespace than $2: delete the user first" >&2
        return 1
    fi
    # `user set` keeps deny rules, and names each. The values decide, so lift those.
    said=$(ctl user set "$1" ${3:+--role "$3"} --rules-file "$4" 2>&1) ||
        { code=$? && echo "$said" >&2 && return "$code"; }
    echo "$said" | sed -n "s/.*rule '\(.*\)' stays: .*/\1/p" | while read -r rule; do
        ctl user set "$1" --lift "$rule" > /dev/null < /dev/null || exit
    done
}

# Keeps the token of the Secret while it is valid. `made` has the string of a user who is new.
fill_secret() { # USER SECRET
    stored=$(api "$core/secrets/$2") ||
        { echo "cannot read the Secret $2; if it was deleted, run helm upgrade" >&2 && return "$UNAVAILABLE"; }
    token=$(echo "$stored" | field data token | base64 -d)
    tokens=$(ctl -o json user token ls "$1") || return
    if [ -z "$made" ] && ! echo "$tokens" | grep -qF "\"id\": \"$(echo "$token" | cut -c 6-13)\""; then
        made=$(ctl user token add "$1") || return
    fi
    [ -z "$made" ] || token=$(echo "$made" | sed 's|^railgun://||; s|@.*||')
    kept=$(echo "$stored" | field data ca.crt | base64 -d)
    fields=$(
        encoded token "$token" && echo
        while read -r key address; do encoded "$key" "railgun://$token@$address/?ca=$pin" && echo; done < addresses
        # `cert ca` signs anew at each call. Programs may restart when their Secret changes.
        [ "$(public_keys "$kept")" = "$(public_keys "$authority")" ] || encoded ca.crt "$authority"
    )
    [ "$(echo "$stored" | grep -cF "$fields")" = "$(echo "$fields" | wc -l)" ] ||
        printf '{"data": {%s}}' "$(echo "$fields" | paste -s -d ,)" | patch "$core/secrets/$2" || {
        [ -z "$made" ] || ctl user token revoke "$1" "$(echo "$token" | cut -c 6-13)" > /dev/null
        return "$UNAVAILABLE"
    }
}

apply_users() {
    known=$(api "$memory") && users=$(ctl -o json user ls) || return "$UNAVAILABLE"
    listed=$(cat users) || return "$UNAVAILABLE" # a missing file would read as "delete all users"
    before=$(echo "$known" | field data users) now=$(echo "$listed" | cut -d ' ' -f 1 | paste -s -d ' ')
    pin=$(ctl -o json cert ls | sed -n 's/.*"pin": "\([a-z0-9]*\)".*/\1/p' | tail -n 1) authority=
    [ -n "$pin" ] && { [ -e own-certificate ] || authority=$(ctl cert ca); } || return "$UNAVAILABLE"
    for name in $before; do
        case " $now " in *" $name "*) continue ;; esac
        ! is_listed "$name" || ctl user delete "$name" --yes "$name" > /dev/null || return
    done
    [ "$before" = "$now" ] || remember "\"users\": \"$now\"" || return
    while read -r name namespace secret roles <&4; do
        made=
        if [ "$checksum" != "$applied" ] || ! is_listed "$name"; then
            try ensure_user "$name" "$namespace" "$roles" "rules.$secret" || continue
        fi
        try fill_secret "$name" "$secret"
    done 4< users
    return 0
}

# One attempt. Prints what is wrong.
pass() {
    status=0
    cd -P "$declared/..data" 2> /dev/null || cd "$declared" || return "$UNAVAILABLE" # one version of all files
    [ "$(cat checksum)" = "$checksum" ] || return "$UNAVAILABLE"
    for file in streams.*; do
        [ ! -e "$file" ] || [ "$checksum" = "$applied" ] || try ctl -N "${file#streams.}" stream ensure -f "$file"
    done
    try apply_users
    [ -e checksum ] || return "$UNAVAILABLE" # Kubernetes has deleted this version meanwhile
    return "$status"
}

applied='' due_s=0 tried=''
while sleep 2; do
    read -r checksum < "$declared/checksum"
    [ "$checksum" = "$applied" ] || applied= # refused values may have been applied in part
    [ "$checksum" != "$tried" ] || [ "$(date +%s)" -ge "$due_s" ] || continue
    tried=$checksum due_s=$(($(date +%s) + 5))
    ctl cluster status > /dev/null 2>&1
    case $? in 0 | 3) ;; *) continue ;; esac
    problem=$(pass 2>&1)
    case $? in
    0) problem= ;;
    "$UNAVAILABLE") echo "the declared users and streams have to wait: $problem" >&2 && continue ;;
    *) echo "the declared users and streams are refused: $problem" >&2 ;;
    esac
    text=$(echo "$problem" | tr -c '[:print:]' ' ' | tail -c 4000 | sed 's/[\\"]/\\&/g; s/ *$//')
    # Report after each pass, because `helm upgrade --force-replace` erases the report.
    remember "\"declared\": \"$checksum\", \"problem\": \"$text\"" || continue
    due_s=$(($(date +%s) + 60))
    [ -n "$problem" ] || applied=$checksum
done
