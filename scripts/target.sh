# shellcheck shell=bash disable=SC2034
# Sourced by the packaging scripts, in the project's directory. The target is the host, or arm64 if CROSS_ARM64 is set.
#
#   machine    the architecture, as printed by `uname -m`
#   output     the directory for the artifacts
#   programs   the directory with the binaries to package (BUILD overrides it)
#   runnable   the directory with commands that run those binaries on this host
if [ -n "${CROSS_ARM64:-}" ]; then
    machine=aarch64 output=dist/arm64 programs=dist/arm64 runnable=.build-arm64/bin
else
    machine=$(uname -m) output=dist programs=${BUILD:-dist} runnable=${BUILD:-dist}
fi

# shellcheck source=scripts/publisher.sh
. scripts/publisher.sh
maintainer=${PUBLISHER_NAME:-Unspecified publisher}

# Sets `version` to the argument without its epoch, or to the binary's version if the argument is empty, and sets `epoch`.
# Builds with Patroni's version, 4.1.5+BUILD, have no epoch. Semantic versions have epoch 1, so that 1.0.0 is an upgrade from them.
select_version() {
    version=${1#*:} epoch=1
    [ -n "$version" ] || version=$("$runnable/patroni" --version | sed -E 's/.*patroni-swift ([^,)]+).*/\1/')
    [ "${version%%+*}" != 4.1.5 ] || epoch=
}
