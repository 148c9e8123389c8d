# shellcheck shell=bash
# text: retention.ms
# text: retention.bytes
