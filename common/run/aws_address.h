/* aws_address: completes the address of a store in S3 with the settings of the tools of AWS. */
#ifndef COMMON_RUN_AWS_ADDRESS_H
#define COMMON_RUN_AWS_ADDRESS_H

#include <stdbool.h>

#include "common/base/buf.h"

/* Append the address to `out`, and the options that it lacks, from the first source that has them:
 *
 *     endpoint    AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, endpoint_url of the profile's services or
 *                 of the profile
 *     region      AWS_REGION, AWS_DEFAULT_REGION, region of the profile
 *     addressing  addressing_style of the profile, if it is `virtual` and there is an endpoint
 *
 * The profile is used only if `reads_files`. `sources` gets a text such as "region from AWS_REGION".
 * Returns 0, or an error with its reason in `problem`. */
int aws_address_complete(const char *address, bool reads_files, struct buf *out,
                         struct buf *sources, struct buf *problem);

#endif
