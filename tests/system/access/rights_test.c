/* What a user cannot do with a weaker right, what it is told, and what the audit log says. */
#include "tests/system/lib/ctl.h"

/* `user NAME ...` adds a user, `as NAME ...` runs adminctl with its token, `denied ...` expects
 * exit code 6, and `logged PATTERN` finds an audit line. */
#define SCRIPT                                                                                     \
    "set -e; P=${A%% *}; user() { n=$1; shift; $A user add $n \"$@\" > $D/$n; }; "                 \
    "as() { n=$1; shift; RAILGUN_SERVER=file:$D/$n $P \"$@\"; }; "                                 \
    "denied() { c=0; \"$@\" || c=$?; [ $c = 6 ] || { echo \"exit code $c: $*\"; exit 1; }; }; "    \
    "logged() { grep -h audit=1 $D/log/* | grep -- \"$1\" || { echo \"not logged: $1\"; exit 1; "  \
    "}; }; "

TEST_WITHIN(who_may_only_ensure_removes_no_records_and_no_groups, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT
                "$A stream ensure orders; seq 10 | $A pub orders; $A group ensure orders bills; "
                "user shop --role write --rule 'allow ensure stream:orders'; "
                "for limit in '--max-records 1' '--max-bytes 1k' '--max-age 1s' "
                "'--retention acked' '--delete-grace 0'; do "
                "denied as shop stream set orders $limit --allow-data-loss; done; "
                "denied as shop stream set orders awaits=other; "
                "denied as shop group set orders bills --inactive-ttl 1s; "
                "as shop group ensure orders europe --filter 'eu.#'; "
                "for group in bills europe; do "
                "denied as shop group set orders $group --filter eu.de; done; "
                "[ $($A read orders | wc -l) = 10 ]; "
                "logged 'request denied.*user=shop.*namespace=default.*stream=\"orders\"'; "
                "as shop stream set orders --description new --allow-data-loss; "
                "logged 'user=shop.*result=updated changes=\"description: new\"'; "
                "$A stream set orders --max-records 5 --allow-data-loss; "
                "logged 'changes=\"max_records: 5\"'; "
                "as shop stream set orders --max-records 50",
                OK);
}

TEST_WITHIN(a_rule_covers_partitions_and_the_dead_letters_of_a_queue, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "for s in pay pay._p1 pay.faq mail-dead; do $A stream ensure $s; done; "
                       "$A stream ensure pay-dead --set belongs_to_queue=true; "
                       "user in --rule 'allow sub stream:pay' --rule 'allow sub stream:mail'; "
                       "user out --role read,admin --rule 'deny sub stream:pay'; "
                       "as out stream ensure pay-dead --version 2 --set belongs_to_queue=false "
                       "2>&1 | grep IMMUTABLE; "
                       "for s in pay._p1 pay-dead; do as in read $s; denied as out read $s; done; "
                       "for s in pay.faq mail-dead; do as out read $s; denied as in read $s; done; "
                       "[ $(as in stream ls | grep -c '^pay') = 3 ]",
                OK);
}

TEST_WITHIN(users_have_a_thousand_rules_of_the_greatest_size, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "seq -f 'allow pub txn:%0586g' 1000 > $D/rules; "
                       "for u in a b c; do user $u --rules-file $D/rules; done; "
                       "printf '# one\\n\\n allow pub stream:s\\r\\n' | user d --rules-file -; "
                       "$A user set a --rule 'allow pub txn:x' --rules-file $D/rules 2>&1 | "
                       "grep 'line 1000: .*at most'",
                OK);
    node_kill_all(node);
    node_start_all(node);
    node_expect(node,
                SCRIPT "[ $($A -o json user ls | grep -o txn: | wc -l) = 3000 ]; "
                       "id=txn:$(printf %0586d 1000); $A auth can-i pub $id --user c; "
                       "denied $A auth can-i pub $id --user d; $A auth can-i pub txn:x --user d",
                OK);
}

TEST_WITHIN(slips_in_rules_are_refused, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "$A -N b stream ensure sales; $A -N b user add u --role read; "
                       "save() { $A user set u \"$@\" 2>&1; }; "
                       "printf '\\357\\273\\277# c\\r\\nallow pub stream:s\\r\\n' > $D/rules; "
                       "save --rules-file - < $D/rules; $A auth can-i pub stream:s --user u; "
                       "iconv -f UTF-8 -t UTF-16LE $D/rules | save --rules-file - | "
                       "grep 'standard input, line 1: not UTF-8'; "
                       "for r in 'deny sub subject:a #pay' 'deny pub txn:a # pay'; do "
                       "echo $r | save --rules-file - | grep 'line 1: a comment'; "
                       "save --rule \"$r\" | grep 'no comment'; done; "
                       "save --rule 'allow pub, sub stream:a' | grep 'none between'; "
                       "save --role read --rule 'deny sub topic:sales' | grep 'write stream:'; "
                       "save --role read --rule 'deny sub topic:news' | grep changed",
                OK);
}

TEST_WITHIN(can_i_knows_subjects_inboxes_and_subscriptions_with_gaps, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "box=_INBOX.abcdefghijklmnopqrstuvwxyz; "
                       "user ann --rule 'allow sub topic:a.#' --rule 'deny sub topic:a.b'; "
                       "as ann auth can-i sub 'topic:a.*' | grep 'except.*topic:a.b'; "
                       "denied as ann auth can-i sub topic:a.b; as ann auth can-i sub topic:$box; "
                       "user bob --rule \"allow sub subject:$box.>\"; "
                       "denied as ann auth can-i sub topic:$box; "
                       "$A auth can-i sub subject:$box.1 --user bob; "
                       "denied $A auth can-i sub topic:$box --user bob; "
                       "as ann auth can-i pub subject:x 2>&1 | grep 'ask about'; "
                       "$A user set bob --role read --rule 'deny sub subject:a' 2>&1 | "
                       "grep 'can have no roles'",
                OK);
}

TEST_WITHIN(dead_letters_do_not_get_around_rules, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT
                "$A stream ensure pay; $A stream ensure small --dedup optional --max-records 5; "
                "user spy --rule 'allow ensure stream:#' --rule 'allow sub stream:mine' "
                "--rule 'deny pub stream:closed'; "
                "for to in mine closed small; do "
                "denied as spy group ensure pay g --dlq $to; done; "
                "as spy group ensure pay g --dlq pay.dead --dlq-max-age 1h; "
                "denied as spy group set pay g --dlq-max-age 1s; "
                "denied as spy group set pay g --dlq-max-distance 1; "
                "as spy group set pay g --dlq-max-age 2h",
                OK);
}

TEST_WITHIN(who_may_only_ensure_takes_no_messages_from_a_group, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "$A stream ensure pay; $A group ensure pay plain; "
                       "$A group ensure pay g --dlq pay.dead --dlq-max-failed 5; "
                       "user shop --role read --rule 'allow ensure stream:#'; "
                       "denied as shop group set pay g --dlq other; "
                       "denied as shop group set pay g --dlq-max-failed 4; "
                       "denied as shop group set pay plain --dlq pay.dead; "
                       "denied as shop group set pay plain --dlq-max-failed 1; "
                       "as shop group set pay plain --ack-wait 5s; "
                       "as shop group set pay g --ack-wait 5s --dlq pay.dead --dlq-max-failed 5; "
                       "as shop group set pay g --dlq-max-failed 0; "
                       "denied as shop group set pay g --dlq-max-failed 100; "
                       "$A group set pay g --dlq other",
                OK);
}

TEST_WITHIN(a_denied_message_is_not_reported_as_published_and_is_logged, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT
                "$A -N games user add till --rule 'allow pub,sub topic:fleet.#' > $D/till; "
                "user ann --role read; as till es pub fleet.one x; "
                "denied as till es pub bills.one x; echo x | denied as till es pub bills.two; "
                "denied as till req bills.three x; denied as till es sub bills.four; "
                "denied as till reply --to bills.five --text x; "
                "for n in one two three four five; do "
                "logged \"user=till.*namespace=games.*topic=.bills.$n\"; done; "
                "denied as ann es pub news x; logged 'user=ann.*verb=pub topic=\"news\"'; "
                "denied as ann pub orders x; logged 'user=ann.*verb=pub stream=\"orders\"'",
                OK);
}

TEST_WITHIN(hidden_streams_look_like_missing_ones_and_give_no_records, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT
                "$A stream ensure pay; $A pub pay x; $A stream ensure gone; "
                "$A stream delete gone --yes gone; "
                "user ann --role consume --rule 'deny sub stream:*'; "
                "for s in pay gone never; do denied as ann group ls $s; "
                "denied as ann stream info $s; denied as ann consume $s --ephemeral -n 1; done; "
                "$A user set ann --role consume --rule 'deny consume stream:pay' "
                "--lift 'deny sub stream:*' 2>&1 | "
                "grep 'BAD_CONFIG.*can still read'",
                OK);
}

TEST_WITHIN(only_manage_makes_a_group_discard_messages, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT
                "share='--labels kafka.group.type=share'; $A stream ensure s; "
                "$A group ensure s plain --dlq dead; $A group ensure s g --dlq dead $share; "
                "user ann --rule 'allow ensure stream:#'; "
                "denied as ann group set s g --dlq ''; "
                "denied as ann group set s plain $share; "
                "as ann group set s plain --dlq ''; as ann group set s g --dlq-max-failed 99; "
                "$A group set s g --dlq ''",
                OK);
}

TEST_WITHIN(only_operators_change_the_streams_with_the_settings_of_kafka, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "user ann --role admin,consume; "
                       "for s in __group_settings __broker_settings; do "
                       "denied as ann stream ensure $s; $A stream ensure $s; $A pub $s x; "
                       "denied as ann consume $s -g g -n 1; "
                       "denied as ann stream delete $s --yes $s; done",
                OK);
}

TEST_WITHIN(the_role_admin_restores_a_stream, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT
                "$A stream ensure s; $A pub s a; $A group ensure s g; $A stream backup s $D/s.tar; "
                "user ann --role admin; as ann stream restore $D/s.tar --as copy; "
                "$A read copy | grep a; logged 'user=ann.*stream=\"copy\".*restoring: false'",
                OK);
}

TEST_WITHIN(a_node_whose_local_programs_only_read_is_started_by_up, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "trap '$P down --dir $D/other' EXIT; "
                       "RAILGUN_FRONTD_LISTEN_LOCAL=read $P up --dir $D/other --port 0 --detach; "
                       "$P --dir $D/other stream ensure orders",
                DENIED);
    node_expect(node, "grep 'request denied.*verb=ensure' $D/other/log/frontd.log", OK);
}

TEST_WITHIN(the_quota_of_bytes_holds_from_the_start_and_deleted_streams_give_way, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    static const char refused[] = "$A -N games pub new x 2>&1 | grep QUOTA";
    node_expect(node,
                SCRIPT "$A -N games stream ensure old; $A -N games stream ensure new; "
                       "seq 1000 | $A -N games pub old; $A quota set games --bytes 1k",
                OK);
    node_expect(node, refused, OK);
    node_kill_all(node);
    node_start_all(node);
    node_expect(node, refused, OK);
    node_expect(node, "$A -N games stream delete old --yes old && $A -N games pub new x", OK);
}

TEST_WITHIN(a_floor_needs_only_consume_and_subjects_need_sub, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "$A stream ensure pay; $A pub pay x; user ann --role read; "
                       "user bob --role consume; denied as ann group floor pay g 1; "
                       "as bob group floor pay g 1; denied as bob group pause pay g; "
                       "user spy --rule 'allow ensure stream:#' --rule 'allow sub topic:mine.#'; "
                       "denied as spy stream ensure s --subjects 'mine.a #'; "
                       "as spy stream ensure s --subjects 'mine.a mine.b.*'",
                OK);
}
