/* queue: the list of AMQP's queues. All else is done to them as to other streams. */
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_show.h"

#include "adminctl/base/foreign.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/request.h"

static bool is_queue(const Railgun__ListItem *item)
{
    return item->spec != NULL && item->spec->queue &&
           strcmp(or_empty(item->group), AMQP_GROUP) == 0;
}

static void put_queue(struct output *out, const Railgun__ListItem *item)
{
    struct amqp_shown shown = amqp_shown_of(item->name, item->spec);
    shown.counts = item->queue;
    output_text(out, "name", span_of(foreign_stream_name(item)));
    if (shown.counts == NULL) {
        output_unknown(out, "ready");
        output_unknown(out, "held");
        output_unknown(out, "consumers");
        output_unknown(out, "dying");
    }
    amqp_show_fields(out, &shown);
    output_text(out, "stream", span_or_empty(item->name));
    /* This column is the last, so that scripts find the others in their places. */
    if (shown.counts != NULL) {
        output_number(out, "letters", shown.counts->letters);
    } else {
        output_unknown(out, "letters");
    }
}

static int queue_ls(struct ctl *ctl)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_GROUP, .counts = true,
                             .prefix = borrowed(AMQP_GROUP), WITH(details, true)};
    listing_set_form(ctl,
                     "name ready:n held:n consumers:n dying:n? letters:n? type flags arguments:?");
    return ask_list_if(ctl, &request, "list queues", is_queue, put_queue);
}

const struct command queue_commands[] = {
    {.usage = "adminctl queue VERB ...", .summary = "list the queues of AMQP clients"},
    {.usage = "adminctl queue ls",
     .summary = "list queues",
     .help = "List the queues of AMQP clients, with the messages that are ready, those that "
             "consumers hold, and the arguments. DYING counts dead letters that have yet to leave, "
             "and LETTERS those that wait for their target. "
             "A queue is a stream, so the commands for streams take its name. `queue info`, "
             "`queue purge` and `queue delete` are other names for three of them.",
     .more_options = listing_both_options,
     .run = queue_ls},
    {0},
};
