/* settings: what a member knows about its group. It follows the catalogue. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/clock.h"
#include "common/base/str.h"

void jet_member_set_spec(struct jet_member *self, struct span spec)
{
    LOCAL_OBJECT(config);
    LOCAL_BUF(json);
    buf_set(&self->spec, spec);
    self->settings = group_spec_view(buf_span(&self->spec));
    jet_group_config(&json, buf_span(&self->group), spec);
    (void) jet_object_read(&config, buf_span(&json));
    struct span policy = jet_text(&config, "ack_policy");
    self->policy = span_is(policy, "none")  ? ACK_NONE
                   : span_is(policy, "all") ? ACK_ALL
                                            : ACK_EXPLICIT;
    buf_set(&self->deliver_subject, jet_text(&config, "deliver_subject"));
    buf_set(&self->deliver_group, jet_text(&config, "deliver_group"));
    buf_reset(&self->backoff);
    if (self->settings.mode == RAILGUN__GROUP_SPEC__MODE__MODE_SHARED) {
        buf_append(&self->backoff, jet_json(&config, "backoff"));
    }
    self->paused_until_us = jet_time_read(jet_text(&config, "pause_until"));
    self->heartbeat_ms = jet_ms(&config, "idle_heartbeat");
    self->max_deliver = jet_number(&config, "max_deliver");
    self->max_waiting = jet_number(&config, "max_waiting");
    self->max_waiting = self->max_waiting != 0 ? self->max_waiting : UINT64_MAX;
    self->max_batch = jet_number(&config, "max_batch");
    self->max_expires_ms = jet_ms(&config, "max_expires");
    self->max_bytes = jet_number(&config, "max_bytes");
    struct span share = jet_text(&config, "sample_freq");
    if (str_to_u64(str_take(&share, '%'), &self->sample_percent) != 0) {
        self->sample_percent = 0;
    }
    self->pace.paid_us = 0;
    self->pace.bits_per_second = jet_number(&config, "rate_limit_bps");
    self->pace.is_original = span_is(jet_text(&config, "replay_policy"), "original");
    self->has_flow_control = jet_flag(&config, "flow_control");
    self->is_headers_only = jet_flag(&config, "headers_only");
    self->starts_at_last = span_is(jet_text(&config, "deliver_policy"), "last");
    self->is_last_per_subject = span_is(jet_text(&config, "deliver_policy"), "last_per_subject");
    (void) str_to_u64(gateway_setting(GATEWAY_GROUP, spec, JET_SETTING_UNTIL), &self->until);
}

bool jet_member_is_current(struct jet_member *self)
{
    const struct catalog_group *group =
        jet_find_group(self->jet, buf_span(&self->stream), buf_span(&self->group));
    if (self->is_in_memory || self->is_new) {
        return true;
    }
    if (group == NULL || group->group_id != self->group_id) {
        return false;
    }
    if (!span_equal(group->spec, buf_span(&self->spec))) {
        jet_member_set_spec(self, group->spec);
    }
    return true;
}

uint64_t jet_member_pause_ms(const struct jet_member *self)
{
    uint64_t now_us = self->paused_until_us != 0 ? clock_real_us() : 0;
    return self->paused_until_us > now_us ? (self->paused_until_us - now_us) / 1000 + 1 : 0;
}
