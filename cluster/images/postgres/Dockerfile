# One Postgres server, as conda-forge builds it: Debian 13 has no Postgres 18. Existing volumes need this major version and this uid.
ARG BASE=debian:trixie-slim
FROM $BASE
RUN useradd --uid 10001 --user-group --no-create-home pghc
# servers.py has installed it for this path
COPY postgres /opt/postgres
COPY server.sh /usr/local/bin/server.sh
ENV PATH=/opt/postgres/bin:$PATH PGDATA=/var/lib/pghc/data
# `kubectl exec POD -- psql` connects to the pod's own server. server.sh writes the password file
ENV PGHOST=127.0.0.1 PGUSER=pghc PGDATABASE=pghc PGCONNECT_TIMEOUT=10 PGPASSFILE=/tmp/pgpass PSQL_HISTORY=/dev/null PSQL_PAGER=
USER 10001:10001
# Fast shutdown: roll back open transactions and do not wait for clients
STOPSIGNAL SIGINT
ENTRYPOINT ["server.sh"]
