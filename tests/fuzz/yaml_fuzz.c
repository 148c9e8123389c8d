/* yaml_fuzz: any text as YAML or JSON. It must give a tree, or be refused with line and reason. */
#include "common/base/invariant.h"
#include "common/run/conf_yaml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(problem);
    config_t config;
    unsigned line = 0;
    (void) conf_yaml_is_likely(span_make(data, size)); /* it must only not fail */
    if (conf_yaml_parse(span_make(data, size), &config, &line, &problem) == 0) {
        config_destroy(&config);
        return 0;
    }
    INVARIANT(line != 0 && problem.size != 0);
    /* A syntax error of libconfig's language would mean that the rewritten text was not valid. */
    INVARIANT(strstr(buf_text(&problem), " is expected here") == NULL);
    return 0;
}
