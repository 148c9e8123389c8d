/* `adminctl restore` with a store that refuses something: credentials that may only read, or
 * objects that cannot be read now. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <stdio.h>
#include <string.h>

enum { LONG = 60 };

/* A cluster, another one for what is restored from its store, and the store. */
struct place {
    struct cluster old;
    struct cluster cluster;
    struct process server;
    char port[16];
};

/* Run a shell command. $O is adminctl in the old cluster, $A in the new one, $U the address of the
 * store, $K the file with the master key. */
static int shell(struct place *self, const char *line)
{
    char program[4096];
    char all[10000];
    (void) program_path("bin/adminctl", program);
    (void) snprintf(all, sizeof(all),
                    "export AWS_ACCESS_KEY_ID=${ID:-AK} AWS_SECRET_ACCESS_KEY=SK; "
                    "O='%s --dir %s'; A='%s --dir %s'; K=%s/key; P=http://127.0.0.1:%s; "
                    "U=\"s3://bucket/a?endpoint=$P\"; "
                    "restore() { AWS_ACCESS_KEY_ID=RO $A restore --from \"$U\" --key $K; }; %s",
                    program, self->old.homes[0].dir, program, self->cluster.homes[0].dir,
                    self->old.homes[0].dir, self->port, line);
    const char *const words[] = {"/bin/bash", "-c", all, NULL};
    return process_run(&self->cluster.said, 2 * LONG, words, NULL);
}

#define RUN(self, line)                                                                            \
    ck_assert_msg(shell((self), (line)) == 0, "%s %s", buf_text(&(self)->cluster.said.out),        \
                  buf_text(&(self)->cluster.said.err))

static bool has_port(struct place *self)
{
    process_look(&self->server);
    (void) snprintf(self->port, sizeof(self->port), "%.*s",
                    (int) strcspn(buf_text(&self->server.out), "\n"), buf_text(&self->server.out));
    return strchr(buf_text(&self->server.out), '\n') != NULL;
}

static void place_open(struct place *self)
{
    const char *const words[] = {"/usr/bin/python3", "tests/unit/tierd/store/s3_server.py", NULL};
    *self = (struct place){0};
    process_start(&self->server, words, NULL);
    ck_assert(WAIT_FOR(has_port(self), LONG));
    cluster_open_started(&self->old, 1);
    cluster_open_started(&self->cluster, 1);
    RUN(self, "$O store set \"$U\" && $O store key > $K && $O stream ensure a && "
              "$O stream ensure b");
}

static void place_close(struct place *self)
{
    cluster_close(&self->cluster);
    cluster_close(&self->old);
    process_release(&self->server);
}

TEST_WITHIN(objects_that_the_store_refuses_do_not_prevent_a_restore_and_can_be_read_later, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place,
        "for i in 1 2 3; do $O pub a $i && $O pub b $i && $O store ship --wait || exit; done");
    RUN(&place, "curl -sfX PUT $P/archive/0000000000000002-0000000000000002-"); /* second records */
    ck_assert_int_eq(shell(&place, "restore"), 1);
    ck_assert(process_complained(&place.cluster.said,
                                 "stream 'a': the store does not give the records 2 to 2: "));
    RUN(&place, "cmp <($A read a -n 1) <(echo 1) && cmp <($A read b --from 3) <(echo 3) && "
                "! $A read a && $A pub a 4 && curl -sfX PUT $P/archive/");
    /* logd asks the store again after a pause */
    ck_assert(WAIT_FOR(shell(&place, "cmp <($A read a | tr -d '\\n') <(printf 1234)") == 0, LONG));
    place_close(&place);
}

TEST_WITHIN(a_restore_can_be_repeated_with_an_endpoint_from_the_environment, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O pub a 1 && $O store ship --wait && export AWS_ENDPOINT_URL=$P && "
                "U=s3://bucket/a && restore && restore && U=s3://bucket/a/ restore");
    place_close(&place);
}

TEST_WITHIN(a_stream_whose_state_the_store_refuses_is_restored_later, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O pub a 1 && $O pub b 1 && $O store ship --wait && $O pub b 2 && "
                "$O store ship --wait && curl -sfX PUT $P/archive/a/h/$($O stream info b -o json | "
                "grep -o '\"stream_id\": \"[^\"]*' | cut -d '\"' -f 4 | tr -d -)");
    ck_assert_int_eq(shell(&place, "restore"), 1);
    ck_assert(process_complained(&place.cluster.said, "1 streams are not restored"));
    RUN(&place, "cmp <($A read a) <(echo 1) && curl -sfX PUT $P/archive/ && restore && "
                "cmp <($A read b | tr -d '\\n') <(printf 12)");
    place_close(&place);
}

TEST_WITHIN(a_store_that_refuses_the_state_of_a_stream_fails_the_check_but_is_taken_over, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O pub a 1 && $O pub b 1 && $O store ship --wait && curl -sfX PUT $P/archive/a/h/"
                "$($O stream info b -o json | grep -o '\"stream_id\": \"[^\"]*' | "
                "cut -d '\"' -f 4 | tr -d -)");
    ck_assert_int_eq(shell(&place, "$O store check"), 5); /* because a restore would fail */
    RUN(&place, "{ $O store check 2>&1 || :; } | grep 'let the store give' && $O store set \"$U\"");
    ck_assert_int_eq(shell(&place, "restore"), 1);
    RUN(&place, "$A store take-over \"$U\" --yes --accept-loss && $A pub a 2 && "
                "$A store ship --wait");
    place_close(&place);
}

TEST_WITHIN(a_cluster_that_was_restored_with_rights_to_read_takes_the_store_over_with_others, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O pub a 1 && $O store ship --wait && restore && cmp <($A read a) <(echo 1)");
    ck_assert_int_ne(shell(&place, "$A store take-over --yes"), 0); /* with the same credentials */
    RUN(&place,
        "$A pub a 2 && $A store take-over \"$U\" --yes && $A store ship --wait && restore && "
        "$A store status | grep -q '^access_key *AK$' && $A read a | tr -d '\\n' | grep 12");
    place_close(&place);
}

TEST_WITHIN(uploaded_records_are_restored_although_the_newest_state_is_missing, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O pub a 1 && $O store ship --wait && $O pub a 2 && $O store ship --wait && "
                "curl -sf $P/names > $K.names && $O pub a 3 && $O store ship --wait && "
                "for name in $(curl -sf $P/names | grep -vxFf $K.names | grep /h/); do "
                "curl -sf --aws-sigv4 aws:amz:us-east-1:s3 --user AK:SK -X DELETE "
                "$P/bucket/$name || exit; done");
    RUN(&place, "restore && cmp <($A read a) <(seq 3)");
    place_close(&place);
}

/* The damage is in the stream's key, so the state looks as if it needed another master key. */
TEST_WITHIN(if_the_newest_state_is_damaged_all_streams_are_restored_with_the_one_before_it, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O pub a 1 && $O pub b 1 && $O store ship --wait && $O pub b 2 && "
                "$O store ship --wait && name=$(curl -sf $P/names | grep /h/$($O stream info b "
                "-o json | grep -o '\"stream_id\": \"[^\"]*' | cut -d '\"' -f 4 | tr -d -) | "
                "tail -1) && s3() { curl -sf --aws-sigv4 aws:amz:us-east-1:s3 --user AK:SK "
                "$P/bucket/$name \"$@\"; } && s3 > $K.state && printf xxxx | "
                "dd of=$K.state bs=1 seek=50 conv=notrunc && s3 -X PUT --data-binary @$K.state");
    ck_assert_int_eq(shell(&place, "restore"), 1);
    ck_assert(process_complained(&place.cluster.said, "stream 'b': its newest state in the store "
                                                      "is damaged"));
    RUN(&place, "cmp <($A read a) <(echo 1) && cmp <($A read b) <(seq 2)");
    place_close(&place);
}

/* The new cluster uploads its streams with another key than the old one. */
TEST_WITHIN(nothing_is_restored_from_older_states_if_the_newest_ones_need_another_key, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O pub a 1 && $O store ship --wait && restore && $A store take-over \"$U\" --yes "
                "&& $A store key --rotate > $K.new && $A pub a 2 && $A store ship --wait && "
                "until $A store status | grep -q '^old_master_keys *0'; do sleep 0.1; done");
    struct cluster third;
    char line[4096];
    cluster_open_started(&third, 1);
    (void) snprintf(line, sizeof(line),
                    "A=\"${A%% *} %s\"; restore; [ $? = 1 ] && ! $A stream info a && "
                    "cat $K.new >> $K && restore && $A read a | tr -d '\\n' | grep 12",
                    third.homes[0].dir);
    RUN(&place, line);
    cluster_close(&third);
    place_close(&place);
}

TEST_WITHIN(a_producer_that_repeats_its_last_record_after_a_restore_stores_it_once, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O stream ensure ids --dedup optional && seq 1000 | $O pub ids --id 'n-{n}' && "
                "$O store ship --wait && $O pub ids other && $O store ship --wait && restore");
    RUN(&place, "seq 1001 | $A pub ids --id 'n-{n}' -o json | grep -q '\"duplicates\": 1000' && "
                "cmp <($A read ids) <(seq 1000; echo other; echo 1001)");
    place_close(&place);
}

TEST_WITHIN(the_rest_of_a_purged_stream_is_restored_with_its_message_ids, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O stream ensure ids --dedup optional && for i in 1 2 3; do "
                "seq ${i}01 ${i}99 | $O pub ids --id \"$i-{n}\" || exit; done && "
                "$O store ship --wait && $O stream purge ids --before 151 --yes ids && "
                "$O store ship --wait && restore");
    RUN(&place, "seq 301 399 | $A pub ids --id '3-{n}' -o json | grep -q '\"duplicates\": 99' && "
                "seq 201 299 | $A pub ids --id '2-{n}' -o json | grep -q '\"duplicates\": 48' && "
                "cmp <($A read ids --from 151 -n 147) <(seq 252 299; seq 301 399)");
    place_close(&place);
}

/* The last blocks of its object then have records of different times. */
TEST_WITHIN(a_stream_that_was_written_for_a_while_is_restored, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "seq -f '%0200.0f' 50 > $K.part && for i in $(seq 40); do "
                "$O pub a -f $K.part && cat $K.part >> $K.all || exit; done && "
                "$O store ship --wait && restore && cmp <($A read a) $K.all");
    place_close(&place);
}

TEST_WITHIN(users_keep_their_tokens_and_quotas_and_exchanges_come_back_with_a_restore, 120)
{
    struct place place;
    place_open(&place);
    RUN(&place, "$O user add shop --role write > $K.old && $O quota set default --streams 7 && "
                "$O es ensure orders && $O pub a 1 && $O stream lock a max_age_ms && "
                "$O group ensure a g --version 3 && $O group lock a g ack_wait_ms && "
                "$O cluster set repair_after=1h balance=off leaves=8 copy_rate=8G > $K.settings && "
                "$O store ship --wait");
    /* raftd looks at the store at once when it is set */
    RUN(&place, "$O store set \"$U\" && until curl -sf $P/names | grep -q /catalogue/; do "
                "sleep 0.1; done; restore && restore");
    RUN(&place, "$A quota ls -o json | grep -q '\"streams\": 7' && $A es info orders");
    RUN(&place, "$A cluster set | cmp - $K.settings");
    RUN(&place, "$A stream lock a | grep max_age_ms && $A group lock a g | grep ack_wait_ms && "
                "$A group info a g | grep '^version *3$'");
    /* the old token, with the address and authority of the new cluster */
    RUN(&place, "$A cluster resume");
    RUN(&place, "$A user token add shop > $K.new && sed \"s/rgt1[^@]*/$(grep -o 'rgt1[^@]*' "
                "$K.old)/\" $K.new > $K.string && ! cmp $K.new $K.string && "
                "RAILGUN_SERVER=file:$K.string ${A%% *} pub a 2");
    place_close(&place);
}
