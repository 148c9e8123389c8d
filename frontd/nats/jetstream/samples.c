/* samples: publishes how long a share of the acknowledgements took (sample_freq). The share is
 * chosen at delivery, so only acknowledgements on the same connection are seen. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"

enum { OPEN_MAX = 65536, PERCENT = 100 };

void jet_sample_begin(struct jet_member *self, uint64_t offset)
{
    struct range oldest;
    if (self->sequence * self->sample_percent % PERCENT >= self->sample_percent) {
        return;
    }
    self->samples = self->samples != NULL ? self->samples : ranges_new();
    if (ranges_count(self->samples) >= OPEN_MAX && ranges_lowest(self->samples, &oldest)) {
        ranges_clear_range(self->samples, oldest.first, oldest.last);
    }
    ranges_set(self->samples, offset, offset, clock_real_us());
}

void jet_sample_end(struct jet_member *self, const uint64_t numbers[NUMBER_COUNT])
{
    uint64_t offset = numbers[NUMBER_OFFSET];
    struct range sent;
    if (self->samples != NULL && ranges_find(self->samples, offset, &sent)) {
        uint64_t now_us = max_u64(clock_real_us(), sent.value);
        ranges_clear_range(self->samples, offset, offset);
        jet_advise(self,
                   &(struct jet_advisory){JET_SAMPLED, offset, numbers[NUMBER_ATTEMPT],
                                          numbers[NUMBER_SEQUENCE], .ack_us = now_us - sent.value});
    }
}
