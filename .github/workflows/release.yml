# Builds, checks and publishes the release of a tag vMAJOR.MINOR.PATCH. See "The release workflow" in docs/dev/packaging.md.
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  TAG: ${{ github.ref_name }}
  REGISTRY: ${{ vars.REGISTRY }}
  REGISTRY_USER: ${{ vars.REGISTRY_USER }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: swift:6.3-bookworm
      # test-dist and dist-arm64 create namespaces. test-dist mounts overlays, which cannot write to the container's own overlay.
      options: --init --privileged --volume /tmp --volume /var/tmp
    env:
      PUBLISHER_NAME: ${{ vars.PUBLISHER_NAME }}
      PUBLISHER_URL: ${{ vars.PUBLISHER_URL }}
      PUBLISHER_SECURITY_CONTACT: ${{ vars.PUBLISHER_SECURITY_CONTACT }}
      PUBLISHER_KEY: ${{ vars.PUBLISHER_KEY }}
    steps:
      - name: Check the repository variables
        run: ': "${REGISTRY:?set this repository variable}" "${REGISTRY_USER:?set this repository variable}"'
      - name: Install the prerequisites that the targets do not install
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates debian-archive-keyring git gnupg make python3 qemu-user-static
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/checkout@v5
        with:
          # test-dist compares the versions with those of earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: Require the committed results of the release check
        run: scripts/release-check --table
      - name: Import the signing key, if there is one
        env:
          SECRET_KEY: ${{ secrets.PUBLISHER_SECRET_KEY }}
        run: '[ -z "$SECRET_KEY" ] || gpg --batch --import <<< "$SECRET_KEY"'
      - run: make dist
      - name: Compare the tag with the binary's version
        run: |
          . scripts/target.sh
          select_version ''
          [ "$TAG" = "v${version%%+*}" ] || { echo "the tag is \"$TAG\", but the binary's version is $version" >&2; exit 1; }
          scripts/check-sources dist/patroni
      - run: make test-dist
      - run: make dist-arm64
      - name: Archive the directories, because a GitHub release can contain only files
        run: for name in arm64 apt; do [ ! -d "dist/$name" ] || tar -C dist --remove-files -cf "dist/patroni-swift-$name.tar" "$name"; done
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist
          if-no-files-found: error

  image:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: dist
          path: dist
      - name: Build and check the image
        run: |
          # With -o, the image gets the binary of the packages instead of a new build.
          make -o release image
          podman run --rm --entrypoint patroni localhost/patroni --version
          podman save localhost/patroni -o image.tar
          # check-image runs the binary on this host.
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends libpq5
          scripts/check-image image.tar
      - uses: actions/upload-artifact@v4
        with:
          name: image
          path: image.tar
          if-no-files-found: error

  # This job builds nothing, so a rerun of it publishes the same files. The runner provides docker, gh, helm and skopeo.
  publish:
    needs: [ci, packages, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    concurrency: publish
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/download-artifact@v5
      - name: Log in to the registry
        env:
          PASSWORD: ${{ vars.REGISTRY_USER == 'github-actions' && github.token || secrets.REGISTRY_PASSWORD }}
        run: |
          # skopeo reads Docker's credentials.
          docker login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$PASSWORD"
          helm registry login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$PASSWORD"
      - name: Publish, unless a version already has other contents
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          fail() { echo "$*" >&2; exit 1; }
          # Runs a query. Any error other than "not found" fails the job, so that an outage cannot lead to an overwrite.
          exists() {
            "$@" > found 2> error && return
            grep -qiE '(manifest|name) unknown|release not found' error || fail "could not run \"$*\": $(cat error)"
            return 1
          }
          (cd dist && sha256sum --check SHA256SUMS)
          chart=$(echo dist/patroni-*.tgz)
          chart_version=$(basename "${chart#dist/patroni-}" .tgz)
          image=docker://$REGISTRY/patroni:${TAG#v}
          push_image=true push_chart=true

          if exists gh release view "$TAG"; then fail "the release \"$TAG\" already exists"; fi
          if exists skopeo inspect --config --raw "$image"; then
            skopeo inspect --config --raw docker-archive:image/image.tar | cmp - found || fail "\"$image\" is another build"
            push_image=false
          fi
          # Several releases can share a chart version. Their archives have different timestamps, so the files are compared.
          if exists skopeo inspect --raw "docker://$REGISTRY/charts/patroni:$chart_version"; then
            helm pull "oci://$REGISTRY/charts/patroni" --version "$chart_version" --untar --untardir published
            tar -xzf "$chart"
            diff -r published/patroni patroni || fail "chart $chart_version is already published with other contents"
            push_chart=false
          fi

          # The image is first, because its presence stops any other build of this version.
          if $push_image; then skopeo copy docker-archive:image/image.tar "$image"; fi
          if $push_chart; then helm push "$chart" "oci://$REGISTRY/charts"; fi
          gh release create "$TAG" --verify-tag --title "patroni-swift ${TAG#v}" --notes 'See CHANGELOG.md for the upgrade notes.' \
            dist/patroni dist/copyright dist/patroni-* dist/SHA256SUMS*
