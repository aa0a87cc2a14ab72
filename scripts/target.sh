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
