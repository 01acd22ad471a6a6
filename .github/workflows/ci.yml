# This workflow passes actionlint, but has not run on GitHub.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 6 * * 1"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # A commit gets the run without a part. The weekly run, and one that is started by hand, get all parts.
        part: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '[""]'
          || '["check", "short", "serverless", "broker", "release", "postgres"]') }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:12
      # Tests wait for killed processes to disappear, which needs an init process. Those of pods create namespaces.
      options: --init --privileged --shm-size 6g
    steps:
      # The tests unpack their servers and their other tools from Debian's packages.
      - &install
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates curl git libatomic1 make npm procps python3
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - &checkout
        uses: actions/checkout@v5
        with:
          persist-credentials: false
      # With uv, deploy/setup downloads the Python of .python-version. The builds of actions/setup-python are for Ubuntu.
      - &uv
        uses: astral-sh/setup-uv@v7
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: bash .ci/run ${{ matrix.part }}
      - if: ${{ !cancelled() && matrix.part != 'check' }}
        uses: actions/upload-artifact@v6
        with:
          name: junit-${{ matrix.part || 'commit' }}
          path: build/junit

  # New advisories and new releases of libraries can break these without any commit.
  weekly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container:
      image: debian:12
      options: --init
    steps:
      - *install
      - *checkout
      - *uv
      - run: make audit
      - name: Install without the lock file
        if: ${{ !cancelled() }}
        run: .venv/bin/pytest tests/installations/test_pip.py
