# One ZooKeeper server: the jars of the embedded backend, on Debian's Java 25.
ARG BASE=debian:trixie-slim
FROM $BASE
# Java's package links its manual pages into a directory that slim images lack
RUN mkdir -p /usr/share/man/man1 \
 && apt-get update -qq \
 && apt-get install -y -qq --no-install-recommends openjdk-25-jre-headless >/dev/null \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 10001 --user-group --no-create-home pghc
COPY jars /usr/lib/zookeeper
COPY server.sh /usr/local/bin/server.sh
USER 10001:10001
ENTRYPOINT ["server.sh"]
