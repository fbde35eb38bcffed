#!/bin/sh
# Runs a class of Kafka with JVM options that make a short run cheap. `install-servers.ts` installs this file.
home=$(dirname "$(dirname "$(readlink -f "$0")")")
exec java -cp "$home/libs/*" -Xms128m -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData \
  -XX:SharedArchiveFile="$home/classes.jsa" -Xlog:disable -Dorg.slf4j.simpleLogger.defaultLogLevel=error "$@"
