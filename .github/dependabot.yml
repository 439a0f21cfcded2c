# Ordinary CI runs use the lock file, so these pull requests are what brings new releases into it.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A caret range keeps its lower bound, and an exact version stays exact.
    versioning-strategy: increase-if-necessary
    groups:
      compatible:
        update-types: [minor, patch]
        # Each of these gets its own pull request. See "Dependencies" in CONTRIBUTING.md for what to check.
        exclude-patterns: [classic-level, croner, msgpackr, ws]
    ignore:
      # The types must be those of the oldest supported Node.
      - dependency-name: '@types/node'
        update-types: ['version-update:semver-major']

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
