# A configuration of Prometheus for one node, with its default ports:
#     prometheus --config.file=prometheus.yml
# Into an existing configuration, copy all jobs with their names: alerts.yml and grafana.json use
# them. Add the addresses of further daemons and nodes to the targets.
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: railgun
    static_configs:
      - targets: ["127.0.0.1:8470", "127.0.0.1:8471", "127.0.0.1:8472", "127.0.0.1:8473", "127.0.0.1:8474", "127.0.0.1:8475"]

  # The gateway for NATS, Kafka and AMQP clients. A node without a gateway raises no alert.
  - job_name: railgun-gateway
    static_configs:
      - targets: ["127.0.0.1:8620"]

  # Has some lines for each stream and group. If there are thousands, scrape it less often.
  # Only root and the node's account and group may read these names. For any other Prometheus, set
  # http.token in logd.conf, save the same text in a file, and turn on `authorization`.
  - job_name: railgun-detailed
    metrics_path: /metrics/detailed
    # authorization: {credentials_file: /etc/prometheus/railgun.token}
    static_configs:
      - targets: ["127.0.0.1:8471"]
