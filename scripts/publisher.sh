# shellcheck shell=bash
# Everything that the publisher of a release must supply (docs/packages.md). Write each value between the quotes, or set the
# environment variable. A signed release requires all four values.

# The maintainer of the packages, as "Name <email address>".
export PUBLISHER_NAME=${PUBLISHER_NAME:-""}
# The homepage of the packages.
export PUBLISHER_URL=${PUBLISHER_URL:-""}
# How to report a vulnerability privately, and the expected response time. The packaged SECURITY.md contains this text.
export PUBLISHER_SECURITY_CONTACT=${PUBLISHER_SECURITY_CONTACT:-""}
# The fingerprint of an RSA signing key in gpg's keyring. Without a key, `make dist` signs nothing.
export PUBLISHER_KEY=${PUBLISHER_KEY:-""}
