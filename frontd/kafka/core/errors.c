/* errors: see the header. Must never give a final code to a failure that may pass: consumers skip
 * records after OFFSET_OUT_OF_RANGE, and producers give up. */
#include "frontd/kafka/core/errors.h"

#include "common/base/err.h"

enum kafka_error kafka_error_of(int error)
{
    const struct err_info *info = err_find(error);
    switch (error) {
    case 0:
        return KAFKA_OK;
    case ERR_NOT_FOUND:
    case ERR_ENSURE_FIRST:
    case ERR_STREAM_DELETED:
    case ERR_STREAM_CHANGED:
        return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case ERR_OUT_OF_RANGE:
        return KAFKA_OFFSET_OUT_OF_RANGE;
    case ERR_TOO_LARGE:
        return KAFKA_MESSAGE_TOO_LARGE;
    case ERR_DENIED:
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    case ERR_QUOTA:
        return KAFKA_POLICY_VIOLATION;
    case ERR_UNSUPPORTED:
        return KAFKA_UNSUPPORTED_FOR_MESSAGE_FORMAT;
    case ERR_STALE_DELIVERY:
        return KAFKA_INVALID_TXN_STATE;
    case ERR_BAD_CONFIG:
        return KAFKA_INVALID_CONFIG;
    case ERR_CORRUPT:
    case ERR_STORAGE_FULL:
        return KAFKA_STORAGE_ERROR;
    case ERR_TIMEOUT:
        return KAFKA_REQUEST_TIMED_OUT;
    default:
        return info != NULL && info->class_ == ERR_CLASS_REJECT ? KAFKA_INVALID_REQUEST
                                                                : KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
}

enum kafka_error kafka_error_for(enum kafka_error error, bool is_old_client)
{
    return is_old_client && error == KAFKA_STORAGE_ERROR ? KAFKA_NOT_LEADER_OR_FOLLOWER : error;
}
