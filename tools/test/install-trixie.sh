#!/usr/bin/env bash
# Usage: install-trixie.sh DIRECTORY SERVER [LIBRARY...]
# Unpacks a server from Debian 13 into a new directory, with its own libraries and loader. The system's packages do not change.
set -euo pipefail
mkdir -p "$1"/{bin,apt/partial}
cd "$1/apt"

mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Release: bookworm' | sed -n 1p)
: "${mirror:?apt has no source for Debian 12 (bookworm). Add one, so that its mirror can be used}"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >../sources.list
apt=(apt-get -qq -o Dir::Etc::SourceList="$1/sources.list" -o Dir::Etc::SourceParts=-
  -o Dir::State::Lists="$PWD" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD")
"${apt[@]}" update
"${apt[@]}" download libc6 "${@:2}"
for package in *.deb; do dpkg-deb --extract "$package" ..; done
cd ..
rm -r apt

loader=$(echo "$PWD"/usr/lib/*/ld-linux*)
cat >"bin/$2-trixie" <<SCRIPT
#!/bin/sh
exec '$loader' --library-path '${loader%/*}' '$PWD/usr/sbin/$2' "\$@"
SCRIPT
chmod 755 "bin/$2-trixie"
