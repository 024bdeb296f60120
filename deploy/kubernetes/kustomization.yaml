# A three-node Dure cluster. docs/operating/kubernetes.md lists the prerequisites, and DESIGN.md explains how pods start.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: dure
images:
  # The image that you built from deploy/Containerfile.
  - name: dure
    newName: registry.example/dure
    newTag: your-tag
resources:
  - service-account.yaml
  - services.yaml
  - stateful-set.yaml
  - disruption-budget.yaml
  - backup.yaml
  - disaster-recovery.yaml
configMapGenerator:
  - name: dure-scripts
    files:
      - scripts/claims.mjs
      - scripts/cluster.mjs
      - scripts/local-node.mjs
      - scripts/membership.mjs
      - scripts/pod.mjs
      - scripts/pre-stop.mjs
      - scripts/probe.mjs
      - scripts/restore.mjs
      - scripts/start.mjs
      - scripts/volume.mjs
      - scripts/votes.mjs
