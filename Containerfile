# The image of PMP Workers. The base needs Python 3.11 or newer and, unless PMP_STORE names PostgreSQL, SQLite 3.38 or newer.
# Debian 12 has both. The SQLite of Red Hat 9 and Ubuntu 22.04 is too old.
#     podman build -t pmp .          docker build -t pmp -f Containerfile .
ARG BASE=docker.io/library/python:3.13-slim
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
# A fixed number, so that the owner of a volume is known.
RUN mkdir -m 700 /data && chown 10001:10001 /data
USER 10001:10001
WORKDIR /data
VOLUME /data
ENV PATH=/opt/pmp/bin:$PATH PMP_STORE=/data/pmp.db PMP_MAIL_FOLDER=/data/mail PMP_OPERATOR=container
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/pmp/bin/pmp"]
CMD ["run"]
