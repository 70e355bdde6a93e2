# The pghc package, for three kinds of pod: the WAN gateway, the setup Job and the API node; and HAProxy, the gateway between clusters.
ARG BASE=debian:trixie-slim
FROM $BASE
RUN apt-get update -qq \
 && apt-get install -y -qq --no-install-recommends haproxy python3 >/dev/null \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 10001 --user-group --no-create-home pghc
COPY packages /usr/lib/python3/dist-packages/
# A pod cannot write bytecode, and would compile every module at each start
RUN python3 -m compileall -q -j 0 /usr/lib/python3/dist-packages
USER 10001:10001
ENV PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
ENTRYPOINT ["python3", "-m"]
