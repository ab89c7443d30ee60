# Scrapes a Tidemark cluster. Storage nodes serve metrics only if they were started with --metrics-listen.
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: tidemark-compute
    # With TLS. server_name must be in the certificates; those of `tidemark certs` always include localhost.
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/tidemark-ca.crt, server_name: localhost }
    # If the cluster requires tokens: one from `tidemark token create --role metrics`, which reads no data.
    # authorization: { credentials_file: /etc/prometheus/tidemark-token }
    static_configs:
      - targets: ['10.0.2.1:8080', '10.0.2.2:8080']

  - job_name: tidemark-storage
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/tidemark-ca.crt, server_name: localhost }
    static_configs:
      - targets: ['10.0.1.1:7190', '10.0.1.2:7190', '10.0.1.3:7190', '10.0.1.4:7190', '10.0.1.5:7190', '10.0.1.6:7190']
