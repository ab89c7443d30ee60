resources: [../storage]
nameSuffix: "3"
labels: [{ pairs: { zone: az3 }, includeSelectors: true }]
# To choose the real zone yourself:
# patches:
#   - target: { kind: StatefulSet }
#     patch: |
#       - op: add
#         path: /spec/template/spec/nodeSelector
#         value: { topology.kubernetes.io/zone: eu-central-1c }
