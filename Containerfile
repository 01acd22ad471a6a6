# The container image of PMP Workers. docs/operations/containers.md explains how to run it.
#     podman build -t pmp .          docker build -t pmp -f Containerfile .
# Another base image needs Python 3.14 as python3 and, unless the site uses PostgreSQL, SQLite 3.38 or newer. The SQLite of
# Red Hat 9 and Ubuntu 22.04 is too old.
ARG BASE=docker.io/library/python:3.14-slim
FROM $BASE AS build
WORKDIR /build
COPY deploy/run.lock deploy/build.lock ./
RUN python3 -m venv /opt/pmp \
 && /opt/pmp/bin/pip install --no-cache-dir --require-hashes -r run.lock \
 && python3 -m venv /tmp/tools \
 && /tmp/tools/bin/pip install --no-cache-dir --require-hashes -r build.lock
COPY . .
RUN /tmp/tools/bin/python -m hatchling build -t wheel -d /tmp/wheel \
 && /opt/pmp/bin/pip install --no-cache-dir --no-deps /tmp/wheel/*.whl

FROM $BASE
COPY --from=build /opt/pmp /opt/pmp
# The user ID is fixed, so that operators know who must own a volume.
RUN mkdir -m 700 /data && chown 10001:10001 /data
USER 10001:10001
WORKDIR /data
VOLUME /data
# The defaults become /data/pmp.db and /data/mail. Do not set PMP_STORE here, because a variable overrides the settings file.
ENV PATH=/opt/pmp/bin:$PATH PMP_IMAGE_FOLDER=/data
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/pmp/bin/pmp"]
CMD ["run"]
