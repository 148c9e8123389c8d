/* Files as people save them and pack them again, and backups of streams that have limits. */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/process.h"

static void expect(const struct node *node, const char *script)
{
    struct process said CLOSED_BY(process_release) = {0};
    struct buf line CLOSED_BY(buf_release) = {0};
    buf_printf(
        &line,
        "set -e; cd $D; A=\"$A -o table\"; bom() { printf '\\357\\273\\277'; cat; }; "
        "wide() { iconv -f UTF-8 -t UTF-16; }; has() { [ \"$($A read $1 | xargs)\" = \"$2\" ]; "
        "}; trap 'echo \"failed: $BASH_COMMAND\"; cat err' ERR; %s",
        script);
    int result = node_shell(node, &said, buf_text(&line));
    ck_assert_msg(result == 0, "exit code %d\n%s%s", result, buf_text(&said.out),
                  buf_text(&said.err));
}

TEST_WITHIN(text_of_windows_is_published_and_imported_and_logs_in, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    /* payloads keep their bytes, whatever they begin with */
    expect(node, "n=0; for form in bom wide; do { echo a | $form; echo; } > in; "
                 "for how in 'pub NAME' 'pub NAME -D \\n' 'stream import NAME --format raw'; do "
                 "n=$((n + 1)); $A stream ensure p$n; $A ${how/NAME/p$n} < in 2> err; "
                 "grep 'begins with a byte order mark' err; $A read p$n | cmp - in; done; done; "
                 "$A stream ensure w; $A pub w --whole < in; $A read w | head -c -1 | cmp - in");
    expect(node, "$A stream ensure i; printf '{\"payload\":\"a\",\"x\":1}\\r\\n\\r\\n"
                 "{\"payload\":\"b\",\"headers\":null}\\n\\n{}\\n{\"payload\":\"c\"}' | bom > in; "
                 "wide < in | $A stream import i 2> err && false; grep 'not UTF-8.*iconv' err; "
                 "$A stream import i in 2> err && false; grep \"line 1: .*unknown field 'x'\" err; "
                 "$A pub i a; $A stream import i in --skip 1 2> err && false; "
                 "grep 'line 5: not stored' err; grep -e '--skip 3' err; "
                 "$A stream import i in --skip 5; has i 'a b c'");
    expect(node, "$A user add ann --role read > plain; export XDG_CONFIG_HOME=$D/home; "
                 "(echo; cat plain) | sed 's/$/\\r/' | bom > saved; "
                 "${A%% *} -s file:saved auth whoami | grep ann; "
                 "${A%% *} login < saved | grep ann; wide < plain > saved; "
                 "${A%% *} -s file:saved auth whoami 2>&1 | grep 'saved, line 1: not UTF-8'; "
                 "${A%% *} login < saved 2>&1 | grep 'not UTF-8'");
}

TEST_WITHIN(a_backup_that_was_packed_again_is_restored, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    expect(node, "$A stream ensure s; seq 3 | $A pub s; $A stream backup s s.tar; "
                 "long=$(printf 'a%.0s' $(seq 95)); mkdir $long; tar -C $long -xf s.tar; "
                 "for name in $(ls $long) ; do echo mac > $long/._$name; done; "
                 "echo note > $long/README; sed -i 's/$/\\r/' $long/SHA256SUMS; "
                 "for format in gnu pax ustar; do tar --format=$format -cf again.tar ./$long; "
                 "$A stream restore again.tar --as $format; has $format '1 2 3'; done; "
                 "gzip again.tar; $A stream restore again.tar.gz 2> err && false; "
                 "grep 'compressed with gzip' err; "
                 "$A stream restore <(gzip -dc again.tar.gz) --as piped; "
                 "cp -r $long other; tar -cf two.tar $long other; "
                 "$A stream restore two.tar 2> err && false; grep 'several backups' err");
}

TEST_WITHIN(an_old_backup_does_not_expire_in_silence, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    /* the backup gets a limit that its records have exceeded */
    expect(node,
           "$A stream ensure s --max-age 1000000s; seq 3 | $A pub s; mkdir x; "
           "$A stream backup s - | tar -C x -xf -; "
           "sed -i '/max_age_ms/s/1000000000/1/' x/stream.json; "
           "(cd x; sha256sum *.rgc stream.json > SHA256SUMS); tar -cf old.tar x; "
           "$A stream restore old.tar --as kept 2> err; grep 'gets no max_age' err; "
           "$A stream restore old.tar --as gone --max-age 1ms 2> err; "
           "grep 'expire at once' err; until has gone ''; do sleep 0.1; done; "
           "has kept '1 2 3'; $(grep -o 'stream set.*' <($A stream restore old.tar --as again "
           "2>&1) | sed \"s|^|$A |\")");
}

TEST(a_restored_stream_keeps_a_max_age_that_removes_nothing)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    expect(node, "$A stream ensure s --retention acked --max-age 1ms --set restoring=true; "
                 "$A stream ensure s --set restoring=false; seq 3 | $A pub s; "
                 "$A stream backup s s.tar; $A stream restore s.tar --as kept 2> err; "
                 "grep 'expire at once' err && false; has kept '1 2 3'; "
                 "$A stream info kept -o json | grep -E '\"max_age_ms\": ?1\\b'");
}

/* The pipe stalls in the first chunk, and the library reads only some megabytes ahead. */
TEST_WITHIN(a_backup_that_retention_overtakes_has_the_stream_as_it_is_then, 240)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    expect(node, "set -o pipefail; $A stream ensure s; "
                 "head -c 18000000 /dev/urandom | base64 -w 100000 | $A pub s; "
                 "$A consume s -g g --mode exclusive -n 1 > /dev/null; "
                 "$A stream backup s s0.tar; $A stream restore s0.tar --as all; "
                 "$A stream backup s - 2> err | { dd bs=1 count=1; seq 3 | $A pub s >&2; "
                 "$A stream purge s --keep 2 --yes s >&2; cat; } > s.tar; "
                 "grep 'began again. It has the offsets 242 to 243' err; "
                 "tar -xOf s.tar stream.json | grep '\"epoch\"'; "
                 "$A stream restore s.tar --as again; has again '2 3'");
    /* if the stream has nothing left, the backup keeps what it has read */
    expect(node, "set -o pipefail; $A stream backup all - 2> err | { dd bs=1 count=1; "
                 "$A stream purge all --yes all >&2; cat; } > part.tar; "
                 "last=$(sed -n 's/.*ends before.*the offsets 1 to //p' err); "
                 "$A stream restore part.tar --as part; [ $($A read part | wc -l) = $last ]");
}
