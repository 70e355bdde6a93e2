# The lab in one image: for `docker run`, for a hub's students, for Binder and for grading. It downloads nothing when it runs.
# It is built for the engine's own architecture, x86-64 or Arm. docs/lab/class.md says how to use it.
ARG BASE=debian:trixie-slim
FROM $BASE
# Java's package links its manual pages into a directory that slim images lack.
# Postgres needs a name for its user, which nss_wrapper gives to an unknown uid.
RUN mkdir -p /usr/share/man/man1 \
 && apt-get update -qq \
 && apt-get install -y -qq --no-install-recommends ca-certificates libnss-wrapper openjdk-25-jre-headless python3-venv tini >/dev/null \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
ENV PATH=/opt/lab/bin:/opt/postgres/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin LANG=C.UTF-8 SHELL=/bin/bash

# If your network inspects TLS, let the image trust it: --build-arg CERTIFICATES="$(cat proxy.crt)"
ARG CERTIFICATES=
ARG PIP_CERT=/etc/ssl/certs/ca-certificates.crt
# Debian's Python is too old, and only fetches that of conda-forge. Its bytecode arrives out of date
COPY .python-version requirements/python.txt scripts/install/fetch_python.py /src/
RUN printf '%s\n' "$CERTIFICATES" >> $PIP_CERT \
 && python3 -m venv /src/fetcher \
 && /src/fetcher/bin/pip install --quiet --no-cache-dir --no-deps --require-hashes --requirement /src/python.txt \
 && /src/fetcher/bin/python /src/fetch_python.py "$(cat /src/.python-version)" /opt/python $PIP_CERT \
 && /opt/python/bin/python3 -m compileall -q -j 0 /opt/python/lib/python3.?? \
 && rm -r /src
COPY requirements/image.txt /src/requirements/
RUN /opt/python/bin/python3 -m venv /opt/lab \
 && pip install --quiet --no-cache-dir --no-deps --require-hashes --requirement /src/requirements/image.txt

# PGHC fetches Postgres and ZooKeeper as it does for any user. Postgres stays where it is, because its programs contain their path
COPY . /src
RUN pip install --quiet --no-cache-dir --no-deps --no-build-isolation /src \
 && python -m pghc.host.programs.servers \
 && ln -s /var/cache/pghc/conda/postgres-* /opt/postgres \
 && mkdir /opt/zookeeper \
 && mv /var/cache/pghc/jars /opt/zookeeper/lib \
 && find /var/cache/pghc/conda -mindepth 1 -maxdepth 1 -not -name 'postgres-*' -exec rm -r {} + \
 && python /src/scripts/lessons/course.py /opt/course \
 && install -m 644 /src/cluster/hub/jupyter_server_config.py /opt/lab/etc/jupyter/ \
 && install -D -m 644 /src/cluster/hub/custom.css /opt/lab/etc/jupyter/custom/custom.css \
 && for control in course-list create-assignment formgrader; do \
      jupyter labextension disable @jupyter/nbgrader:$control || exit; done \
 && install -d -m 1777 /usr/local/share/nbgrader/exchange \
 && install -m 755 /src/cluster/hub/start-notebook.sh /usr/local/bin/ \
 && chmod -R a+rX /opt/lab/lib/python3*/site-packages/pghc \
 && rm -r /src

# The user has the name, the ids and the home of Jupyter's own images. Binder passes another name.
# Any other uid may write to the home, too.
ARG NB_USER=jovyan
ARG NB_UID=1000
RUN useradd --uid $NB_UID --gid 100 --create-home --shell /bin/bash $NB_USER \
 && chmod 1777 /home/$NB_USER
# Only the lessons are in the home, which may be small, slow, or shared between machines
ENV HOME=/home/$NB_USER ZOOKEEPER_HOME=/opt/zookeeper \
    PGHC_DIR=/tmp/pghc XDG_CACHE_HOME=/tmp/cache JUPYTER_RUNTIME_DIR=/tmp/jupyter IPYTHONDIR=/tmp/ipython
USER $NB_UID
WORKDIR /home/$NB_USER
EXPOSE 8888
# The lessons kill servers, so process 1 must collect orphans
ENTRYPOINT ["tini", "-g", "--"]
CMD ["start-notebook.sh"]
