#!/usr/bin/env bash
# Unpacks Debian 13's PgBouncer into a new directory. Debian 12's does not support prepared statements, and conda-forge
# has none. It needs a newer C library, so it gets its own libraries and loader. The system's packages do not change.
set -euo pipefail
mkdir -p "$1"/{bin,apt/partial}
cd "$1/apt"

mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Release: bookworm' | sed -n 1p)
: "${mirror:?apt has no source for Debian 12 (bookworm). Add one, so that its mirror can be used}"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >../sources.list
apt=(apt-get -qq -o Dir::Etc::SourceList="$1/sources.list" -o Dir::Etc::SourceParts=-
  -o Dir::State::Lists="$PWD" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD")
"${apt[@]}" update
"${apt[@]}" download pgbouncer libc6 libcares2 libevent-2.1-7t64 libssl3t64
for package in *.deb; do dpkg-deb --extract "$package" ..; done
cd ..
rm -r apt

loader=$(echo "$PWD"/usr/lib/*/ld-linux*)
cat >bin/pgbouncer-trixie <<SCRIPT
#!/bin/sh
exec '$loader' --library-path '${loader%/*}' '$PWD/usr/sbin/pgbouncer' "\$@"
SCRIPT
chmod 755 bin/pgbouncer-trixie
