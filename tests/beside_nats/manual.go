// Checks that the manual's table, the rules and the tests of avoided differences fit together.

package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	. "railgun/tests/lib/judge"
)

const manual = "docs/reference/nats-differences.md"

// The rows that the stories avoid, with the tests of what Railgun does there. "FILE NAME" is the
// function test_NAME or check_NAME in jetstream_FILE.py of tests/gateways.
var avoided = map[string][]string{
	"updates": {"differences_test an_update_without_subjects_keeps_them",
		"replicas_test defaults_take_no_replicas_away"},
	"deleted keys":    {"differences_test a_deleted_key_is_absent_for_a_guard"},
	"purges":          {"test a_purge_beyond_the_last_sequence_removes_everything"},
	"emptied streams": {"differences_test an_emptied_stream_begins_after_its_last_sequence"},
	"filtered purges": {"differences_test a_filtered_purge_announces_unacknowledged_messages"},
	"full streams":    {"differences_test a_replacing_message_needs_no_room"},
	"late removal":    {"test an_interest_stream_waits_for_an_ordered_consumer_after_a_restart"},
	"last message":    {"differences_test the_last_message_is_the_newest_that_is_left"},
	"acknowledging all": {"differences_test acknowledging_all_counts_after_a_redelivery",
		"differences_test acknowledging_all_spares_what_another_connection_holds"},
	"redeliveries": {"differences_test redeliveries_wait_for_a_lowered_limit"},
	"given-up messages": {"test a_job_that_is_given_up_is_announced_and_kept_like_its_queue",
		"consumers_test the_last_attempt_ends_without_a_pull"},
	"changed filters": {"test a_wider_filter_gets_the_jobs_that_have_waited",
		"differences_test a_held_message_outlasts_its_filter",
		"differences_test a_wider_filter_keeps_no_message_that_its_consumer_has_passed"},
	"pending counts": {"consumers_test pending_counts_follow_the_filter",
		"differences_test pending_counts_are_never_too_low_and_exact_near_the_end"},
	"new leaders":  {"replicas_test a_pull_outlasts_step_downs"},
	"stalls":       {"differences_test a_first_acknowledgement_fails_while_the_leader_is_silent"},
	"connections":  {"differences_test pulls_and_ordered_consumers_belong_to_their_connection"},
	"skipped jobs": {"consumers_test a_reset_loses_no_job_of_a_work_queue"},
	"schedules":    {"schedules_test a_schedule_waits_beside_its_stream"},
	"replicas":     {"replicas_test replicas_and_leaders_are_shown_and_changed"},
}

func checkManual() {
	var rows []string
	page := string(Must(os.ReadFile(manual)))
	for _, row := range regexp.MustCompile(`(?m)^\| (\w.*?) \|`).FindAllStringSubmatch(page, -1) {
		if len(accepted[row[1]])+len(avoided[row[1]]) == 0 {
			panic(fmt.Sprintf("the row %q has neither a rule nor a test", row[1]))
		}
		rows = append(rows, row[1])
	}
	for _, row := range slices.AppendSeq(slices.Collect(maps.Keys(accepted)), maps.Keys(avoided)) {
		if !slices.Contains(rows, row) {
			panic(fmt.Sprintf("%s lacks the row %q", manual, row))
		}
		for _, test := range avoided[row] {
			file, name, _ := strings.Cut(test, " ")
			code := Must(os.ReadFile("tests/gateways/jetstream_" + file + ".py"))
			if !regexp.MustCompile(`(?m)^(def test| +check)_` + name + `\(`).Match(code) {
				panic(fmt.Sprintf("the row %q names the missing test %q", row, test))
			}
		}
	}
}
