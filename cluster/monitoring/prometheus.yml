# Scrape configuration. Use the token of an account such as an `auditor`, or a client certificate (cert_file and key_file
# under tls_config). For another cluster, add a job with its own name, such as hsmcluster-staging.
scrape_configs:
  - job_name: hsmcluster
    scheme: https
    scrape_interval: 15s
    authorization: { credentials_file: /etc/prometheus/hsmcluster.token }
    tls_config: { ca_file: /etc/prometheus/hsmcluster-ca.pem }
    static_configs:
      - targets: ["10.0.0.1:7200", "10.0.0.2:7200", "10.0.0.3:7200"]

rule_files: [alerts.yml]
