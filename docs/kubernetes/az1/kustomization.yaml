resources: [../storage]
nameSuffix: "1"
labels: [{ pairs: { zone: az1 }, includeSelectors: true }]
# To choose the real zone yourself:
# patches:
#   - target: { kind: StatefulSet }
#     patch: |
#       - op: add
#         path: /spec/template/spec/nodeSelector
#         value: { topology.kubernetes.io/zone: eu-central-1a }
