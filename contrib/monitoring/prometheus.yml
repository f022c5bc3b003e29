# A sample for Prometheus: which servers to ask, and where the alerts are.
#
# The alerts and the dashboard want job_name kvd and a label `cluster` that tells clusters apart. A server alone is a
# cluster of its own.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - kvd-alerts.yml

scrape_configs:
  - job_name: kvd
    # The token of a user who may only monitor: README.md. Remove this if the servers ask for no login.
    authorization:
      credentials_file: kvd.token
    # For servers with TLS:
    # scheme: https
    # tls_config: { ca_file: ca.pem }
    static_configs:
      - targets: ['db1:7400', 'db2:7400', 'db3:7400']
        labels: { cluster: main }
