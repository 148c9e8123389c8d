# text: retention.ms
# text: retention.bytes
