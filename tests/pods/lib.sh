# lib: what the tests of images and pods share: counting, waiting, programs and images.
# shellcheck shell=bash
passed=0 failed=0 subject='' work=${work:-}
skip() { echo "skipped: $1"; echo "0 passed, 0 failed"; exit 0; }
report() { # report CODE TEXT
    if [ "$1" -eq 0 ]; then passed=$((passed + 1)); else failed=$((failed + 1)); echo "FAILED ${subject:+$subject: }$2"; fi
    return "$1"
}
finish() { echo "$passed passed, $failed failed"; exit $((failed != 0)); }
wait_for() { # wait_for COMMAND...: for at most PATIENCE seconds
    local end=$((SECONDS + ${PATIENCE:-90}))
    until "$@" > /dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep "${PACE:-0.2}"
    done
}
need_namespaces() {
    [ "$(id -u)" = 0 ] || skip "needs root"
    unshare -m -p -n -f --mount-proc true 2> /dev/null || skip "this machine allows no namespaces"
}

# Debian lacks these programs, or has old ones. Fails if one of them is not on the PATH afterwards.
use_conda_programs() { # PROGRAM...
    local folder=$PWD/build/kubernetes program
    [ -x "$folder/bin/coredns" ] || ! command -v micromamba > /dev/null ||
        micromamba create -y -q -p "$folder" --override-channels -c conda-forge \
            kubernetes kubernetes-helm etcd coredns docker-compose > /dev/null 2>&1
    export PATH=$folder/bin:$PATH
    for program; do command -v "$program" > /dev/null || return 1; done
}

# The images are made from packages, so no registry is needed. The log is $work/build.log.
build_options="--isolation chroot --pull=never --network host --layers"
make_base_image() { # DEBIAN-RELEASE
    local own=/usr/local/share/ca-certificates # behind a company's proxy, pip needs them
    base=localhost/railgun/debian:$1
    podman image exists "$base" ||
        mmdebstrap --variant=minbase --customize-hook="[ ! -d $own ] || cp -r $own \"\$1$own\"" "$1" - 2> "$work/build.log" |
        podman import -q --change 'ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin' - "$base" > /dev/null || return 1
    # shellcheck disable=SC2086 # several words
    printf 'FROM %s\nRUN apt-get update\n' "$base" | podman build $build_options - > "$work/build.log" 2>&1
}
build_images() { # [FOLDER]: such a folder of `make dist` replaces the stage "build" of the Dockerfile
    local options=$build_options
    if [ -n "$1" ]; then
        rm -rf "$work/build" && mkdir "$work/build" && cp -a "$1" "$work/build/railgun" &&
            install -D docker/start.sh "$work/build/railgun/libexec/start.sh" || return 1
        options="$options --build-context build=$work/build"
    fi
    BUILDER=podman DEBIAN=$base BUILD_OPTIONS=$options sh docker/build.sh > "$work/build.log" 2>&1
}
