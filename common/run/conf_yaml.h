/* conf_yaml: reads YAML or JSON into the same tree as conf_text.h. */
#ifndef COMMON_RUN_CONF_YAML_H
#define COMMON_RUN_CONF_YAML_H

#include "common/run/conf_text.h"

/* Does the text begin like YAML or JSON, and not like libconfig's language? */
bool conf_yaml_is_likely(struct span text);
/* Like conf_text_parse. The text must be one document with a mapping, without aliases and nulls. */
int conf_yaml_parse(struct span text, config_t *ret_config, unsigned *ret_line,
                    struct buf *problem);

#endif
