/* http_fuzz: any bytes as an HTTP request. What the parser accepts must be the same wherever reads
 * split it, and no header may contain a line end. The first byte is the size of the reads. Each
 * piece of the body is also expanded as gzip. The request comes from a trusted proxy, its
 * conditions are checked, and the value of each header is also read as a position, a time and a
 * password. */
#include "common/base/invariant.h"
#include "common/show/position.h"

#include "frontd/http/api/records.h"
#include "frontd/http/web/private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void note_client(struct web_client *client, struct buf *out)
{
    static struct frontd frontd;
    struct session session = {.frontd = &frontd, .is_proxy = true};
    frontd.limits = limits_new(1, 1, 1);
    limits_trust(frontd.limits, "10.0.0.0/8, fd00::/8");
    client->call.session = &session;
    struct limits_use use = web_find_client(client);
    INVARIANT(use.is_forwarded == (session.address_text[0] != 0));
    INVARIANT(strpbrk(session.address_text, "\" ,") == NULL); /* it goes into the audit log */
    buf_append_text(out, session.address_text);
    client->call.session = NULL;
    limits_destroy(&frontd.limits);
}

static void note_head(struct web_client *client, struct buf *out)
{
    const struct web_route route = {.method = http_method_str(client->parser.method),
                                    .path = "/v1/streams/{stream}/records"};
    struct position position;
    const char *name = NULL;
    const char *value = NULL;
    client->now.reading = READING_BODY;
    INVARIANT(client->head.size != 0 && client->head.data[client->head.size - 1] == 0);
    (void) web_decode(out, span_of((const char *) client->head.data), true);
    for (size_t at = 0; web_next_header(&client->call, &at, &name, &value);) {
        INVARIANT(at <= client->head.size && strpbrk(value, "\r\n") == NULL);
        buf_printf(out, "%s: %s\n", name, value);
        buf_append_byte(out, web_read_password(value, out));
        buf_append_byte(out, position_parse(value, &position) == 0);
        buf_append_byte(out, api_tag_parse(span_of(value), &(struct api_tag){0}));
        buf_append_byte(out, api_put_ranges(out, 1, span_of(value)));
    }
    client->now.route = &route;
    buf_append_byte(out, web_head_problem(client) == NULL);
    buf_append_byte(out, web_condition_problem(client) == NULL);
    client->now.route = NULL;
    note_client(client, out);
    buf_append_byte(out, web_header_has(&client->call, "Accept", WEB_EVENTS));
}

/* Frees *gzip after an error. */
static void expand(struct gzip **gzip, struct span packed)
{
    struct span piece;
    gzip_add(*gzip, packed);
    while (*gzip != NULL && gzip_has_more(*gzip)) {
        if (gzip_next(*gzip, &piece) != 0) {
            gzip_destroy(gzip);
        }
    }
}

/* Returns true if there is a whole request. */
static bool parse(struct span input, size_t step, struct buf *out)
{
    struct web_client client = {.now.reading = READING_HEAD};
    enum parsed parsed = PARSED_NOTHING;
    struct gzip *gzip = gzip_new(1024);
    web_parser_init(&client);
    while (input.size != 0 && parsed != PARSED_END && parsed != PARSED_ERROR) {
        struct span read = span_make(input.data, input.size < step ? input.size : step);
        parsed = web_parse(&client, &read);
        input = span_make(read.data, input.size - (size_t) (read.data - input.data));
        if (parsed == PARSED_HEAD) {
            note_head(&client, out);
        } else if (parsed == PARSED_PIECE) {
            INVARIANT(client.piece.size != 0);
            buf_append(out, client.piece);
            if (gzip != NULL) {
                expand(&gzip, client.piece);
            }
        }
    }
    gzip_destroy(&gzip);
    buf_release(&client.head);
    return parsed == PARSED_END;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf whole = {0};
    struct buf split = {0};
    if (size > 1) {
        struct span input = span_make(data + 1, size - 1);
        bool is_whole = parse(input, size, &whole);
        bool is_split = parse(input, 1U + data[0], &split);
        INVARIANT(!is_whole || !is_split || span_equal(buf_span(&whole), buf_span(&split)));
    }
    buf_release(&whole);
    buf_release(&split);
    return 0;
}
