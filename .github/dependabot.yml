version: 2
updates:
  - package-ecosystem: npm
    directories: ["/", "/tools/*"]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    # Exact versions stay exact, and the ranges that users get are not narrowed needlessly.
    versioning-strategy: increase-if-necessary
    groups:
      # lmdb and koffi hold the data and its lock, so each of their updates is reviewed alone.
      development:
        dependency-type: development
        update-types: [minor, patch]
        # The tidy test uses its unstable parser interface.
        exclude-patterns: [typescript]
    ignore:
      # The oldest pg that Dure supports.
      - dependency-name: pg-oldest
      # The sources run on Node 24.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
      - dependency-name: node-*-x64
        update-types: ["version-update:semver-major"]
      - dependency-name: node-*-arm64
        update-types: ["version-update:semver-major"]
      # It is bundled, and version 15 does not support Node 20.
      - dependency-name: commander
        update-types: ["version-update:semver-major"]

  - package-ecosystem: npm
    directory: /docs
    schedule:
      interval: monthly
    cooldown:
      default-days: 7

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]

  - package-ecosystem: docker
    directories: [/deploy, /deploy/compose]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
