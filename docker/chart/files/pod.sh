# pod.sh: what the scripts of a pod share. Tests set the variables that have defaults here.
# shellcheck shell=sh disable=SC2034 # the other scripts use the variables
data=${POD_DATA:-/var/lib/railgun} run=${POD_RUN:-/run/railgun}
account=${POD_ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
core=api/v1/namespaces/$POD_NAMESPACE
statefulset=apis/apps/v1/namespaces/$POD_NAMESPACE/statefulsets/$POD_SET
# What the pods remember outside their volumes.
memory=$core/configmaps/$POD_SET-cluster

# adminctl, as root. The time limit also holds if a daemon hangs.
ctl() { timeout -k 1 "${limit:-30}" adminctl --server "unix:$run/clients-0.sock" "$@"; }

# The time by which all containers of a pod that stops have to end. The rest of 160 s is for those
# that get their signal later. frontd can write the file, so its text is not trusted.
DEADLINE_SECONDS=135
set_deadline() { echo $(($(date +%s) + DEADLINE_SECONDS)) > "$run/stop-by"; }
seconds_to_deadline() {
    deadline=$(head -c 12 "$run/stop-by" 2> /dev/null | tr -cd 0-9 | sed 's/^0*//')
    [ -n "$deadline" ] && echo $((deadline - $(date +%s))) || echo $DEADLINE_SECONDS
}

# api PATH [CURL-OPTION...]: asks Kubernetes. Its answers to curl have a line for each field.
api() {
    path=$1
    shift
    curl -fsS -m 5 --cacert "$account/ca.crt" -H @/dev/fd/3 "$@" \
        "${POD_API:-https://kubernetes.default.svc}/$path" 3<< END
Authorization: Bearer $(cat "$account/token")
END
}
# patch PATH < JSON
patch() { api "$1" -X PATCH -H 'Content-Type: application/merge-patch+json' --data-binary @- > /dev/null; }
# field SECTION KEY < ANSWER: prints a text or a number of a top-level section, such as `data`.
field() { sed -n "/^  \"$1\": {\$/,/^  }/s|^ *\"$2\": \"\{0,1\}\(.*[^\",]\)\"\{0,1\},\{0,1\}\$|\1|p"; }
