#!/bin/sh
# libraries: name all that is missing or too old, before anything is compiled. It asks the compiler,
# so it sees the headers that the build will see. Usage: libraries.sh COMPILER [FLAG...]
set -u
is_bad=0
complain() { echo "Railgun needs $1" >&2; is_bad=1; }
command -v "$1" > /dev/null || { complain "a C compiler, but $1 is not installed"; exit 1; }
command -v protoc-c > /dev/null || { command -v protoc && command -v protoc-gen-c; } > /dev/null ||
    complain "the compiler of protobuf-c, which is not installed"
# shellcheck disable=SC2046 # a list of flags
set -- "$@" $(pkg-config --cflags-only-I glib-2.0 2> /dev/null)

while read -r name header oldest condition; do
    wanted=$name${oldest:+ $oldest or later}
    if ! echo "#include <$header>" | "$@" -E -x c - > /dev/null 2>&1; then
        # Without these two, their copiers are left out.
        case $name in rdkafka | libnats) continue ;; esac
        complain "$wanted, but its header $header is not installed"
    elif ! printf '#include <%s>\n#if !(%s)\n#error\n#endif\n' "$header" "${condition:-1}" |
        "$@" -E -x c - > /dev/null 2>&1; then
        found=$(pkg-config --modversion "$name" 2> /dev/null)
        complain "$wanted, but the installed version${found:+ $found} is too old"
    fi
done << 'LIBRARIES'
glibc gnu/libc-version.h 2.34 __GLIBC_PREREQ(2, 34)
libcurl curl/curlver.h 7.87 LIBCURL_VERSION_NUM >= 0x075700
openssl openssl/opensslv.h 3.0 OPENSSL_VERSION_MAJOR >= 3
libzmq zmq.h 4.3 ZMQ_VERSION >= 40300
libczmq czmq.h 4.2 CZMQ_VERSION >= 40200
libprotobuf-c protobuf-c/protobuf-c.h 1.3 PROTOBUF_C_VERSION_NUMBER >= 1003000
libdb db.h 5.3 DB_VERSION_MAJOR * 100 + DB_VERSION_MINOR >= 503
libconfig libconfig.h 1.5 LIBCONFIG_VER_MAJOR * 100 + LIBCONFIG_VER_MINOR >= 105
libmicrohttpd microhttpd.h 0.9.71 MHD_VERSION >= 0x00097100
http-parser http_parser.h 2.9 HTTP_PARSER_VERSION_MAJOR * 100 + HTTP_PARSER_VERSION_MINOR >= 209
libxxhash xxhash.h 0.8 XXH_VERSION_NUMBER >= 800
libzstd zstd.h 1.4 ZSTD_VERSION_NUMBER >= 10400
jansson jansson.h 2.8 JANSSON_VERSION_HEX >= 0x020800
hiredis hiredis/hiredis.h 0.14 HIREDIS_MAJOR * 100 + HIREDIS_MINOR >= 14
rdkafka librdkafka/rdkafka.h 2.0 RD_KAFKA_VERSION >= 0x02000000
libnats nats/version.h 3.0 NATS_VERSION_MAJOR >= 3
glib-2.0 glib.h 2.68 GLIB_CHECK_VERSION(2, 68, 0)
libpcre2-8 pcre2posix.h
libisal isa-l/crc.h
libcares ares.h
libyaml yaml.h
libxcrypt crypt.h
liblz4 lz4frame.h
cjose cjose/version.h
snappy snappy-c.h
wslay wslay/wslay.h
zlib zlib.h
LIBRARIES
exit $is_bad
