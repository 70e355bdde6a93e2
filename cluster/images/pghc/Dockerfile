# The pghc package, for three kinds of pod: the WAN gateway, the setup Job and the API node; and HAProxy, the gateway between clusters.
ARG BASE=debian:trixie-slim
FROM $BASE
RUN apt-get update -qq \
 && apt-get install -y -qq --no-install-recommends haproxy >/dev/null \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 10001 --user-group --no-create-home pghc
# conda-forge's Python, because that of Debian 13 is too old. servers.py has installed it for this path
COPY python /opt/python
COPY packages /opt/packages
ENV PATH=$PATH:/opt/python/bin PYTHONPATH=/opt/packages
# A pod cannot write bytecode, and would compile every module at each start
RUN python3 -m compileall -q -j 0 -x /site-packages/ /opt/python/lib/python3.?? /opt/packages
USER 10001:10001
ENV PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
ENTRYPOINT ["python3", "-m"]
