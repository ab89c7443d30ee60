# The example without its rule for zones, for a trial on one machine or in one zone. Losing that can lose every copy.
resources: [../kubernetes]
patches:
  - target: { kind: StatefulSet }
    patch: |
      - op: remove
        path: /spec/template/spec/affinity
