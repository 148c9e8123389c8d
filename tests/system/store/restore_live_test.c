/* `adminctl restore` brings back what the lost cluster had, and nothing that it had deleted: after
 * drills, earlier restores, and faults of the store. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <stdio.h>
#include <stdlib.h>

enum { LONG = 280, STEPS = 14 };

/* $A is the cluster in use, $B a second one, $S the store. `lose` replaces a cluster by an empty
 * one. `is TEXT COMMAND...` compares the words of the output; `ends CODE COMMAND...` the exit
 * code. */
static const char FUNCTIONS[] =
    "set -ex; export RAILGUN_RAFTD_STORE_LOOK_EVERY=${LOOK:-2s}; "
    "A=\"$ctl --timeout 60s --dir $a\"; B=\"$ctl --timeout 60s --dir $b\"; S=$a/store; K=$a/key; "
    "up() { $@ up --port 0 --detach; }; "
    "lose() { $A down; rm -rf $a/{data,etc,log,run,state}; up $A; }; "
    "restore() { ${C:-$A} restore --from dir:$S --key $K \"$@\"; }; "
    "ship() { ${C:-$A} store ship --wait; }; "
    "field() { awk -v key=$1 '$1 == key { print $2 }'; }; "
    "id() { ${C:-$A} stream info $1 | field stream_id; }; "
    "copy() { echo $S/catalogue/$(${C:-$A} status | field cluster); }; "
    "take() { ${C:-$A} store take-over --yes $@; until [ -f $(copy).2 ] && "
    "${C:-$A} store status | grep -q '^state *works'; do sleep 0.1; done; }; "
    "is() { [ \"$(\"${@:2}\" | xargs)\" = \"$1\" ]; }; "
    "ends() { local code=0; \"${@:2}\" > $a/out 2>&1 || code=$?; cat $a/out >&2; [ $code = $1 ]; "
    "}; "
    "said() { grep -q -- \"$1\" $a/out; }; "
    "uploaded() { until curl -sf http://$(cat $1/run/logd-0.http)/metrics | grep -cx -e "
    "'railgun_store_pending_streams 0' -e 'railgun_store_max_lag_seconds 1' | grep -qx 2; "
    "do sleep 0.1; done; }; "
    "trap '$A down || :; $B down || :' EXIT; "
    "up $A; mkdir $S; $A store set dir:$S; $A store key > $K; ";

static void run(const char *const *words, struct home homes[2], double seconds)
{
    struct process said = {0};
    int code = process_run(&said, seconds, words, NULL);
    const char *errors = buf_text(&said.err);
    const char *steps = buf_text(&said.out);
    ck_assert_msg(code == 0, "%s\n%s", steps + (said.out.size > 600 ? said.out.size - 600 : 0),
                  errors + (said.err.size > 2400 ? said.err.size - 2400 : 0));
    process_release(&said);
    home_close(&homes[0]);
    home_close(&homes[1]);
}

static void play(const char *settings, const char *story)
{
    struct home homes[2];
    struct buf script = {0};
    char program[4096];
    home_open(&homes[0]);
    home_open(&homes[1]);
    buf_printf(&script, "ctl=%s; a=%s; b=%s; %s\n%s%s", program_path("bin/adminctl", program),
               homes[0].dir, homes[1].dir, settings, FUNCTIONS, story);
    /* so that a story that hangs shows its last steps */
    run((const char *const[]){"/usr/bin/timeout", "250", "bash", "-c", buf_text(&script), NULL},
        homes, LONG);
    buf_release(&script);
}

TEST_WITHIN(a_drill_does_not_change_what_is_restored_and_shredding_removes_its_objects, 300)
{
    play("",
         "$A stream ensure s; $A pub s real; ship; "
         "up $B; C=$B restore; C=$B take; $B pub s drill; $B stream ensure test; C=$B ship; "
         "$B down; ends 4 $A store take-over --yes; said 'was restored'; take --accept-loss; ship; "
         "lose; restore; is real $A read s; ends 3 $A stream info test; "
         "take; $A stream purge s --yes s; ship; lose; restore; take; "
         "family=$(id s | tr -d - | head -c 16); $A stream delete s --yes s --shred; "
         "is '' find $S -type f -path \"*/$family*\"");
}

/* The restored records are only in the store, so the keys are read from there. */
TEST_WITHIN(a_restored_keyed_group_gets_the_messages_that_it_had_passed_over, 300)
{
    play("", "$A stream ensure s; seq 5 | $A pub s --key a; $A pub s --key x 6; "
             "$A pub s --key b 7; "
             "$A group ensure s g --group-mode keyed --max-waiting 2 --filter a,b; "
             "$A consume s -g g -n 1 --exec 'grep -q 7' --nack-delay 1h; "
             "ship; lose; restore; is '1 2 3 4 5 7' eval '$A consume s -g g -n 6 | sort'");
}

TEST_WITHIN(a_mistyped_namespace_restores_nothing_and_a_slash_is_no_other_store, 300)
{
    play("", "$A stream ensure s; $A pub s 1; ship; lose; "
             "ends 3 restore -N gmaes; said \"no streams of the namespace 'gmaes'\"; "
             "restore; $A restore --from dir:$S/ --key $K; is 1 $A read s; "
             "mkdir $S.2; ends 4 $A restore --from dir:$S.2 --key $K");
}

/* If the cluster has noticed the fault already, it does not delete the stream. */
TEST_WITHIN(shredding_that_fails_after_the_deletion_says_how_to_go_on, 300)
{
    play("", "$A stream ensure s; $A pub s 1; ship; old=$(id s); mv $S $S.away; "
             "ends 5 $A stream delete s --yes s --shred; "
             "$A stream info s || said \"is deleted.*--id $old\"");
}

/* The copy has the same IDs, so its states are in the same folders. It may also have uploaded
 * recent changes; these are the subject of the next test. */
TEST_WITHIN(a_drill_with_a_copy_of_the_disk_does_not_change_what_is_restored, 300)
{
    play("", "$A stream ensure s; $A pub s real; ship; $A down; cp -a $a/data $b; "
             "up $B; C=$B take; $B pub s drill; C=$B ship; $B down; rm -rf $S/r; "
             "newest() { ls $S/h/*/*.rgh | tail -1; }; theirs=$(newest); up $A; "
             "take --accept-loss --take-nothing; "
             "for i in $(seq 300); do [ $(newest) = $theirs ] || break; sleep 0.2; done; "
             "lose; restore; is real $A read s");
}

static const char SHORT_LAG[] = "LOOK=500ms; export RAILGUN_RAFTD_STORE_MAX_LAG=1s";

TEST_WITHIN(a_restore_names_recent_changes_that_may_be_of_a_copy_of_the_disk, 300)
{
    play(SHORT_LAG, "$A stream ensure s; $A pub s real; ship; $A down; cp -a $a/data $b; "
                    "up $B; C=$B take; $B pub s drill; uploaded $b; $B down; "
                    "up $A; take --accept-loss --take-nothing; ship; lose; "
                    "if restore 2> $a/out; then is real $A read s; "
                    "else said 'of a copy of the cluster'; fi");
}

TEST_WITHIN(recent_changes_of_a_restored_stream_need_no_head_of_its_own, 300)
{
    play(SHORT_LAG, "$A stream ensure s; $A pub s 1; uploaded $a; lose; restore; take; "
                    "$A pub s 2; uploaded $a; own=$(id s | tr -d -); "
                    "lose; rm -r $S/h/$own; restore; is '1 2' $A read s");
}

TEST_WITHIN(a_restore_finds_the_objects_whose_mark_was_only_in_a_lost_head, 300)
{
    play("", "for s in known later; do $A stream ensure $s; done; $A pub known 1; ship; "
             "$A pub later 1; ship; heads=$(for s in known later; do id $s | tr -d -; done); lose; "
             "for h in $heads; do ls $S/h/$h/* | tail -n +2 | xargs rm; done; rm -rf $S/r; "
             "restore; is 1 $A read known; is 1 $A read later");
}

/* `wipe` loses logd's disk; `repair` is that of an operator, who may not read the store. */
#define REPAIRS                                                                                    \
    "wipe() { $A down; rm -r $a/data/logd; up $A || :; }; "                                        \
    "repair() { until ends 4 $A stream repair $1; do sleep 0.1; done; "                            \
    "$A user add u$RANDOM --role operator > $a/oncall; "                                           \
    "ends 0 $ctl --server file:$a/oncall stream repair $1 --accept-loss; }; "

TEST_WITHIN(a_repair_by_an_operator_keeps_the_recent_records_and_positions, 300)
{
    play(SHORT_LAG, REPAIRS
         "$A stream ensure s --dedup optional; $A group ensure s g; $A pub s 1; ship; "
         "for i in 2 3; do $A pub s $i --id $i; uploaded $a; done; "
         "is '1 2' $A consume s -g g -n 2; uploaded $a; wipe; repair s; "
         "$A pub s 3 --id 3; $A pub s 4; is '1 2 3 4' $A read s; is '3 4' $A consume s -g g -n 2; "
         /* a replica that has a part of them */
         "uploaded $a; $A down; cp -a $a/data $b/data; up $A; take; uploaded $a; "
         "seq 5 6 | $A pub s; uploaded $a; $A down; "
         "rm -r $a/data; mv $b/data $a; $ctl node restored $a; up $A || :; "
         /* The hold refuses tokens, so the node's own account repairs. */
         "until ends 4 $A stream repair s; do sleep 0.1; done; $A stream repair s --accept-loss; "
         "$A cluster resume; is '1 2 3 4 5 6' $A read s; $A stream verify s");
}

TEST_WITHIN(a_repair_from_objects_keeps_the_size_and_the_newest_ids, 300)
{
    play("",
         REPAIRS "$A stream ensure s --dedup optional; $A pub s 1 --id 1; $A pub s 2; "
                 "$A stream ensure big; seq -f %0999g 1000 | $A pub big; ship; "
                 "size() { $A -o json stream info big | grep -o '\"bytes\": [0-9]*' | xargs; }; "
                 "before=$(size); wipe; rm -rf $S/r; repair --all; is \"$before\" size; "
                 "$A pub s 1 --id 1; is '1 2' $A read s; $A stream verify --all");
}

/* `snapshot NAME` copies the disk; `put_back NAME` starts the node with that copy. */
#define SNAPSHOTS                                                                                  \
    "snapshot() { $A down; cp -a $a/data $b/$1; }; "                                               \
    "put_back() { $A down || :; rm -r $a/data; cp -a $b/$1 $a/data; $ctl node restored $a; "       \
    "up $A || :; }; "

TEST_WITHIN(a_restored_disk_gets_the_newer_catalogue_of_the_store, 300)
{
    play("", SNAPSHOTS
         "$A stream ensure s --max-records 3; $A group ensure s g; $A group ensure s old; "
         "for s in s back twice undone; do $A stream ensure $s; seq 2 | $A pub $s; done; "
         "$A consume s -g g -n 2; $A stream delete back --yes back; "
         "ship; snapshot old; up $A; take; "
         "$A stream set s --max-records 0; seq 3 6 | $A pub s; $A group seek s g --to 2 --yes g; "
         "$A group delete s old --yes old; $A stream undelete back; $A pub back 3; "
         "for s in twice undone; do $A stream delete $s --yes $s; done; "
         "$A stream ensure twice; $A group ensure twice g; seq 7 9 | $A pub twice; "
         "$A consume twice -g g -n 1; $A user add late --role operator; ship; put_back old; "
         "ends 4 $A stream repair --all; said \"undone' was deleted\"; "
         "ends 4 $A store take-over --yes; "
         "$ctl --timeout 1s --dir $a stream set s --description x && exit 1; "
         "$ctl --timeout 1s --dir $a stream undelete back && exit 1; "
         "$A stream repair undone --without-store --accept-loss; "
         "$A stream repair --all --accept-loss; take; $A stream set s --description x; "
         "check() { is '1 2 3 4 5 6' $A read s; is '1 2 3' $A read back; is '1 2' $A read undone; "
         "is '7 8 9' $A read twice; ends 3 $A group info s old; $A user ls | grep late; }; "
         "check; is 2 $A consume s -g g -n 1; is 8 $A consume twice -g g -n 1; "
         "ship; lose; restore; check");
}

TEST_WITHIN(a_new_group_gets_no_position_of_a_lost_one_at_an_old_level, 300)
{
    play("tar --no-same-owner -mxJf tests/compat/80771a3/data.tar.xz -C $a", SNAPSHOTS
         "$A stream ensure s; $A pub s 1; ship; snapshot old; up $A; take; "
         "$A group ensure s lost; $A pub s 2; $A consume s -g lost -n 1; ship; put_back old; "
         "$A stream repair --all --accept-loss; $A group ensure s new; "
         "is 1 $A consume s -g new -n 1; is 2 $A consume s -g lost -n 1");
}

TEST_WITHIN(a_repair_keeps_the_later_of_two_histories_and_never_joins_them, 300)
{
    play(SHORT_LAG, SNAPSHOTS
         "back() { put_back $1; ends 0 $A stream repair --all --accept-loss $2; }; "
         "for s in long short; do $A stream ensure $s; $A pub $s 1; done; ship; snapshot first; "
         "back first --without-store; $A pub short old; seq 5 | $A pub long; snapshot second; "
         "back first --without-store; take; seq 2 4 | $A pub short; ship; "
         "$A pub long 2; uploaded $a; back second; said 'has other records'; "
         "is '1 2 3 4' $A read short; is '1 2' $A read long; take; ship; "
         /* now the store has the earlier one, with more repairs */
         "back first --without-store; $A pub long new; snapshot third; back third; "
         "is '1 new' $A read long");
}

TEST_WITHIN(uploads_begin_after_a_repair_in_the_first_moment_of_a_restored_node, 300)
{
    play(SHORT_LAG,
         SNAPSHOTS "$A stream ensure s; ship; snapshot old; for i in 1 2 3; do put_back old; "
                   "$A stream repair --all --accept-loss --without-store; "
                   "timeout 60 $A store take-over --yes; ship; done");
}

TEST_WITHIN(an_empty_store_proves_nothing, 300)
{
    play("", SNAPSHOTS REPAIRS
         "away() { $A down; mv $S $S.real; mkdir $S; }; mount() { mv $S $b/$1; mv $S.real $S; }; "
         "$A stream ensure s; ship; snapshot old; up $A; take; $A stream ensure late; "
         "$A pub late 1; "
         "ship; away; put_back old; until $A store status | grep -q mounted; do sleep 0.1; done; "
         "mount 1; until ends 4 $A stream repair --all; do sleep 0.1; done; "
         "$ctl --timeout 1s --dir $a stream ensure late && exit 1; "
         "$A stream repair --all --accept-loss; is 1 $A read late; "
         "away; rm -r $a/data/logd; up $A || :; "
         "until ends 5 $A stream repair late && said mounted; do sleep 0.1; done; "
         "lose; mount 2; restore; wipe; "
         "until ends 5 $A stream repair late && said 'was restored'; do sleep 0.1; done");
}

TEST_WITHIN(a_take_over_hides_no_records_that_only_the_store_has, 300)
{
    play("", SNAPSHOTS
         "back() { put_back $1; $A stream repair --all --accept-loss; }; "
         "$A store unset; $A stream ensure s; $A pub s 1; snapshot old; up $A; take dir:$S; "
         "$A pub s 2; ship; back old; take dir:$S; "
         "is '1 2' $A read s; "
         /* other records at the same offsets */
         "ship; snapshot two; up $A; take; $A pub s 3; ship; $A down; rm -r $a/data; "
         "cp -a $b/two $a/data; up $A; $A pub s other; ends 4 $A store take-over --yes; "
         "lose; restore; take; $A pub s 4; ship; lose; "
         "back two; ends 4 $A store take-over --yes; said 'was restored'; "
         "$A store take-over --yes --accept-loss");
}

TEST_WITHIN(a_repair_names_recent_records_that_the_store_has_lost, 300)
{
    play(SHORT_LAG,
         REPAIRS "$A stream ensure s; $A pub s 1; ship; uploaded $a; ls $S/r/*/* > $a/early || :; "
                 "$A pub s 2; uploaded $a; lost=$(ls $S/r/*/* | grep -vxFf $a/early); "
                 "$A pub s 3; uploaded $a; wipe; rm $lost; "
                 "repair s; said 'the records 2 to 3 were uploaded'; is 1 $A read s");
}

TEST_WITHIN(a_repair_names_what_the_store_has_lost_and_takes_what_is_put_back, 300)
{
    play(SHORT_LAG,
         REPAIRS "$A stream ensure s; $A pub s 1; ship; own=$(ls $S/s/*/*); $A pub s 2; ship; "
                 "$A pub s 3; uploaded $a; wipe; cp -a $S $a/whole; "
                 "plan() { until ends $1 $A stream repair s && said \"$2\"; do sleep 0.1; done; }; "
                 "truncate -s 30 $S/r/*/*; plan 4 'are damaged'; "
                 "rm $own; plan 4 'has lost the records 1 to 1'; "
                 "head=$(ls $S/h/*/* | tail -1); truncate -s 30 $head; plan 5 ${head#$S/}; "
                 "cp -a $a/whole/. $S; repair s; is '' grep -e damaged -e 'has lost' $a/out; "
                 "is '1 2 3' $A read s");
}

/* The objects of 1, 3 and 5 are deleted, as after a day. Record 8 replaces 2, but is lost. */
TEST_WITHIN(a_restore_and_a_repair_take_the_newest_removed_set_that_counts, 300)
{
    play(SHORT_LAG,
         REPAIRS "drop() { $A stream remove s --offsets $1 --yes s; }; $A stream ensure s; "
                 "for i in 1 2 3 4 5; do $A pub s $i; ship; done; drop 1; drop 3; drop 5; ship; "
                 "ls $S/s/*/* | sed -n '1p;3p;5p' | xargs rm; $A store check; "
                 "$A pub s 6; drop 6; $A pub s 7; uploaded $a; ls $S/r/*/* > $a/early; "
                 "$A pub s 8; uploaded $a; lost=$(ls $S/r/*/* | grep -vxFf $a/early); "
                 "drop 2; uploaded $a; wipe; "
                 "up $B; C=$B restore; is '4 7 8' $B read s; $B stream verify s; "
                 "$B stream delete s --now --yes s; rm $lost; "
                 "C=$B ends 1 restore; is '2 4 7' $B read s; "
                 "repair s; is '' grep 'lost the records' $a/out; is '2 4 7' $A read s; "
                 "$A stream verify s");
}

TEST_WITHIN(a_restore_without_a_set_that_counts_says_that_keys_may_be_missing, 300)
{
    play("", "$A stream ensure s; seq 2 | $A pub s; ship; $A pub s 3; "
             "$A stream remove s --offsets 1 --yes s; ship; lose; rm -rf $S/r; "
             "rm $(ls $S/s/*/* | tail -1) $(ls $S/h/*/* | head -n -1); "
             "ends 1 restore; said 'keys may be missing'; is 2 $A read s");
}

/* The restored stream has blanks, which are uploaded and restored in turn. */
TEST_WITHIN(backup_shred_and_restore_destroy_removed_records_and_keep_all_else, 300)
{
    play(SHORT_LAG, REPAIRS
         "$A stream ensure s --table --dedup optional; $A put s a secret-1; "
         "$A put s a kept --ttl 1h; $A put s b secret-2; $A del s b; "
         "$A put s c secret-3; $A stream remove s --key c --yes s; "
         "is kept $A consume s -g g -n 1; ship; old=$(id s | tr -d -); "
         "$A stream export s > $a/before; $A stream backup s $a/s.tar; "
         "grep -q kept $a/s.tar; ends 1 grep -e secret -e next_offset $a/s.tar; "
         "$A stream delete s --yes s --shred; $A stream restore $a/s.tar; "
         "is '' find $S -type f -path \"*/$old*\"; "
         "same() { $1 stream export s | cmp - $a/before; $1 stream verify s; "
         "$1 stream info s | is 6 field next_offset; $1 group info s g | is 1 field lag; }; "
         "same \"$A\"; uploaded $a; up $B; C=$B restore; same \"$B\"; "
         "wipe; repair s; same \"$A\"; take; "
         "ship; lose; restore; same \"$A\"");
}

TEST_WITHIN(a_watcher_is_told_of_a_missed_deletion_after_a_restore_and_a_repair, 300)
{
    play(SHORT_LAG,
         REPAIRS "$A stream ensure s --table --tombstone-age 1s; $A put s a 1; $A del s a; "
                 "$A put s b 2; until [ $($A read s | wc -l) = 1 ]; do sleep 0.1; done; ship; "
                 "told() { timeout 60 $1 read $2 --from 2 --last-per-key --follow 2>&1 | "
                 "grep OUT_OF_RANGE; is 2 $1 read $2 --last-per-key; }; told \"$A\" s; "
                 "up $B; C=$B restore; told \"$B\" s; "
                 "$A stream backup s $a/s.tar; $B stream restore $a/s.tar --as t; told \"$B\" t; "
                 "wipe; repair s; told \"$A\" s");
}

/* The oldest key is only in the store afterwards. */
TEST_WITHIN(a_table_knows_its_keys_after_a_restore_and_a_repair, 300)
{
    play(SHORT_LAG,
         REPAIRS "$A stream ensure s --table; $A put s a 1; $A put s b 2; $A put s c 3; ship; "
                 "head -c 3750000 /dev/zero | base64 -w 100000 | $A pub s -k large; ship; "
                 "$A put s b 4; $A del s c; uploaded $a; "
                 "works() { is 1 $1 get s a; is 4 $1 get s b; ends 3 $1 get s c; "
                 "if $1 put s b 5 --if-offset 2; then false; fi; "
                 "$1 put s a 6 --if-offset 1; $1 put s c 7 --if-offset 0; is 6 $1 get s a; "
                 "$1 stream info s | is 4 field records; $1 stream verify s; }; "
                 "up $B; C=$B restore; works \"$B\"; wipe; repair s; works \"$A\"");
}

TEST_WITHIN(deleted_streams_and_groups_stay_deleted_unless_the_user_asks_for_them, 300)
{
    play("", "for s in again gone; do $A stream ensure $s; $A pub $s old; done; "
             "$A consume gone -g g -n 1; $A stream ensure jobs; seq 3 | $A pub jobs; "
             "$A consume jobs -g g -n 2; $A consume jobs -g dropped -n 1; ship; gone=$(id gone); "
             "for s in again gone; do $A stream delete $s --yes $s; done; "
             "$A stream ensure again; $A pub again new; ship; "
             /* only the copy of the catalogue knows these changes */
             "mkdir $a/kept; cp -a $S/h $a/kept; "
             "for g in g dropped; do $A group delete jobs $g --yes $g; done; "
             "$A group ensure jobs g; $A stream set jobs fence=two; ship; "
             "lose; rm -rf $S/h $S/r; cp -a $a/kept/h $S; "
             "ends 0 restore; said \"'gone' was deleted.*--id $gone\"; is new $A read again; "
             "ends 3 $A stream info gone; ends 3 $A group info jobs dropped; "
             "is 1 $A consume jobs -g g -n 1; $A stream info jobs | grep -w two; "
             "restore --id $gone; is old $A read gone");
}

TEST_WITHIN(a_stream_that_was_brought_back_keeps_its_objects_when_the_deleted_one_ends, 300)
{
    play("", "for s in s one two; do $A stream ensure $s; $A pub $s old; done; ship; old=$(id s); "
             "$A stream delete s --yes s; restore; ends 4 $A stream info s; restore --id $old; "
             "$A stream delete s --yes s --now --id $old; "
             /* the cleaner looks at all deleted streams in each of its rounds */
             "for s in one two; do $A stream delete $s --yes $s --shred; done; "
             "ls $S/s/${old//-/}/*.rgc; is old $A read s");
}

TEST_WITHIN(users_are_restored_once_and_quotas_do_not_block_a_restore, 300)
{
    play("LOOK=60s",
         "for s in a b; do $A -N games stream ensure $s; seq 1000 | $A -N games pub $s; "
         "$A -N games group ensure $s g; done; $A stream ensure s; "
         "for u in early late; do $A user add $u --role read; done; "
         "$A quota set games --streams 1 --groups 1 --bytes 1; ship; "
         "$A user delete early --yes early; ship; "
         "lose; restore -N default; $A user ls | grep late; ends 1 grep early <($A user ls); "
         "$A user delete late --yes late; restore; ends 1 grep late <($A user ls); "
         "for s in a b; do cmp <($A -N games read $s) <(seq 1000); $A -N games group info $s g; "
         "done; $A -N games stream ensure c 2>&1 | grep QUOTA");
}

/* The second restore has the same state as the first one. */
TEST_WITHIN(epochs_rise_above_those_that_were_never_uploaded, 300)
{
    play("", "epoch() { $A consume s -g $1 --mode exclusive -n 1 --prefetch 1 -f '%e\\n'; }; "
             "$A stream ensure s; seq 20 | $A pub s; epoch g; ship; cp -a $S $a/saved; "
             "for round in 1 2; do epoch g; g=$(epoch g); epoch new; new=$(epoch new); "
             "lose; rm -rf $S; cp -a $a/saved $S; restore; "
             "[ $(epoch g) -gt $g ]; [ $(epoch new) -gt $new ]; done");
}

TEST_WITHIN(a_cluster_that_is_lost_during_or_right_after_its_restore_loses_no_stream, 300)
{
    play("", "for n in default games; do $A -N $n stream ensure s; $A -N $n pub s $n; done; ship; "
             "lose; restore -N default; take; own=$(id s | tr -d -); "
             "lose; rm -rf $S/h/$own $S/r; "
             "ends 1 restore; said \"'games/s' comes from an earlier cluster\"; "
             "is default $A read s; is games $A -N games read s");
}

TEST_WITHIN(a_late_or_lost_copy_of_the_catalogue_does_not_bring_back_what_was_deleted, 300)
{
    play("LOOK=300ms",
         "$A stream ensure s; $A pub s old; ship; copy=$(copy); cp $copy $a/old; "
         "$A stream delete s --yes s; $A stream ensure s; $A pub s new; ship; new=$(id s); "
         /* the cluster notices it */
         "cp $a/old $copy; rm $copy.2; until cmp -s $copy $copy.2; do sleep 0.1; done; "
         "lose; cp $a/old $copy; restore; is new $A read s; "
         /* the states know more than both copies */
         "lose; cp $a/old $copy.2; ends 1 restore; said \"$new\"; "
         "lose; rm $copy $copy.2; ends 1 restore; said 'is a guess'; is new $A read s");
}

/* A restore needs about 15 lists, however many objects there are. Work in the background adds
 * several more at any time. One list for each of the 24 objects would exceed both bounds. */
TEST_WITHIN(a_restore_lists_each_folder_once_and_names_an_object_that_is_cut_off, 300)
{
    play("", "lists() { $A status --counters | awk '/railgun_store_lists_total/ { print $NF }'; }; "
             "$A stream ensure s; for i in $(seq 24); do $A pub s $i; ship; done; "
             "lose; rm -rf $S/r; truncate -s -1 $S/s/*/0000000000000002-*; "
             "ends 1 restore; said 'has lost the records 2 to 2'; [ $(lists) -lt 30 ]; "
             "before=$(lists); cmp <($A read s --from 3) <(seq 3 24); "
             "[ $(lists) -lt $((before + 15)) ]");
}

TEST_WITHIN(a_restore_says_when_records_expire_at_once_and_can_keep_them, 300)
{
    /* Only the copy of the catalogue has the limit, so the state keeps the record. */
    play("", "$A stream ensure s; $A pub s old; ship; cp -a $S $a/saved; "
             "$A stream set s max_age_ms=1 --allow-data-loss; ship; "
             "lose; cp $S/catalogue/* $a/saved/catalogue; rm -rf $S; mv $a/saved $S; "
             "ends 0 restore; said 'older than its max_age'; $A stream delete s --yes s; "
             "restore --no-max-age; is old $A read s");
}

/* RAILGUN_TEST_STEPS chooses a longer run. */
TEST_WITHIN(random_changes_drills_and_restores_agree_with_a_model, 3600)
{
    struct home homes[2];
    char program[4096];
    char steps[24];
    const char *given = getenv("RAILGUN_TEST_STEPS");
    char seed[24];
    (void) snprintf(seed, sizeof(seed), "%llu", (unsigned long long) test_seed());
    (void) snprintf(steps, sizeof(steps), "%d", STEPS);
    home_open(&homes[0]);
    home_open(&homes[1]);
    run((const char *const[]){"/usr/bin/python3", "-B", "tests/store/chain.py",
                              program_path("bin/adminctl", program), given != NULL ? given : steps,
                              seed, homes[0].dir, homes[1].dir, NULL},
        homes, given != NULL ? 3500 : 2 * LONG);
}

/* Each of these damages the files that it is given. */
#define HARMS                                                                                      \
    "empty() { truncate -s 0 $@; }; short() { truncate -s -9 $@; }; "                              \
    "change() { for f; do printf wxyz | dd of=$f bs=1 seek=40 conv=notrunc; done; }; "

TEST_WITHIN(the_check_mends_each_kind_of_damage_in_each_kind_of_object, 300)
{
    play(SHORT_LAG,
         HARMS "up $B; $A stream ensure s; n=0; for harm in empty short change rm; do "
               "$A pub s $((++n)); ship; $A pub s $((++n)); uploaded $a; "
               "$harm $S/r/*/*.rgr $S/h/*/*.rgh $S/s/*/*.rgc $(copy) $(copy).2; $A store check; "
               "C=$B restore; is \"$(seq $n | xargs)\" $B read s; "
               "$B stream delete s --now --yes s; done");
}

TEST_WITHIN(shared_objects_catalogues_and_the_owner_heal_without_a_command, 300)
{
    play(SHORT_LAG, HARMS
         "$A stream ensure s; ship; for harm in empty short change; do "
         "$A pub s $harm; uploaded $a; bad=$(ls $S/r/*/*.rgr | tail -1); $harm $bad $S/owner; "
         "cp $(copy).2 $a/bad; $harm $a/bad; cp $a/bad $(copy).2; "
         "while [ -e $bad ] || cmp -s $a/bad $(copy).2; do sleep 0.1; done; done; "
         "lose; restore; is 'empty short change' $A read s");
}

TEST_WITHIN(a_restore_does_not_take_an_empty_object_for_a_missing_one, 300)
{
    play(SHORT_LAG,
         HARMS "$A stream ensure s; $A pub s 1; ship; $A pub s 2; uploaded $a; lose; "
               "empty $S/r/*/*; ends 1 restore; said 'rgr: it is damaged'; said '^lost  *-'; "
               "is 1 $A read s; empty $S/catalogue/*; ends 1 restore; said 'catalogue/.*damaged'");
}

TEST_WITHIN(a_restore_names_objects_with_wrong_content_and_goes_on, 300)
{
    play("", "for s in a b c; do $A stream ensure $s; $A pub $s 1; done; ship; $A pub a 2; ship; "
             "of_a=($S/s/$(id a | tr -d -)/*.rgc); of_b=$(ls $S/s/$(id b | tr -d -)/*.rgc); lose; "
             "cp ${of_a[1]} ${of_a[0]}; truncate -s -8 $of_b; printf 12345678 >> $of_b; "
             "ends 1 restore; said \"'a': the store has lost the records 1 to 1\"; "
             "said \"'b': the records from 1 on cannot be read\"; is 2 $A read a; is 1 $A read c");
}
