# Runs .ci/run, which holds all checks and installs what they require.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The tests require Debian 12 and root.
      image: swift:6.3-bookworm
      # The soak test creates network namespaces and mounts loop devices, which appear only in the host's /dev.
      # The job's first process does not reap orphaned processes, so Docker's init has to.
      options: --init --privileged --volume /dev:/dev
    steps:
      - name: Install the prerequisites of .ci/run
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git make
          # The runner's user owns the workspace, so Git would refuse to read it as root.
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/run
      - name: Keep the test logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: .build/test-logs
          include-hidden-files: true
          if-no-files-found: ignore
