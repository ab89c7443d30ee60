namespace: tidemark
images:
  - { name: tidemark, newName: registry.example/tidemark, newTag: 0.11.0 }
resources: [cluster.yaml, az1, az2, az3, compute.yaml]
