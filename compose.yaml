# This file runs a trial site with RabbitMQ and PostgreSQL on one machine. Write three secrets into the file .env, and start it:
#     printf 'PASSWORD=%s\nSEALING_KEY=%s\nAUDIT_KEY=%s\n' $(openssl rand -hex 16) $(openssl rand -base64 32) $(openssl rand -hex 16) >.env
#     docker compose up
# The data is kept in volumes, and emails are written to the volume `data`. The console cannot be opened from outside its container.
# The portal is at http://127.0.0.1:8480. In this trial it shares the workers' broker user and sealing key, which is unsafe for real data.
# SFTP is at sftp://pmp@127.0.0.1:2222/CT/, with the same password.
services:
  rabbitmq:
    image: docker.io/library/rabbitmq:4.2-management # An upgrade must not skip a release series.
    hostname: rabbitmq # RabbitMQ stores its data under the host name, so the name must not change.
    environment:
      RABBITMQ_DEFAULT_USER: pmp
      RABBITMQ_DEFAULT_PASS: ${PASSWORD:?}
      RABBITMQ_DEFAULT_VHOST: pmp
    ports: ["127.0.0.1:5672:5672"]
    volumes: ["rabbitmq:/var/lib/rabbitmq"]
    # If the check ran as root, it could create the Erlang cookie file first, which the server then could not read.
    healthcheck: { test: gosu rabbitmq rabbitmq-diagnostics -q check_port_connectivity, interval: 10s, retries: 30 }

  postgres:
    image: docker.io/library/postgres:17
    environment: { POSTGRES_USER: pmp, POSTGRES_PASSWORD: "${PASSWORD:?}", POSTGRES_INITDB_ARGS: --lc-collate=C }
    volumes: ["postgres:/var/lib/postgresql/data"]
    # The check uses TCP, because the image first runs a temporary server on the Unix socket.
    healthcheck: { test: pg_isready -h 127.0.0.1 -U pmp, interval: 5s, retries: 30 }

  topology:
    <<: &pmp { image: pmp, pull_policy: never }
    # Only this service builds the image, because parallel builds of one tag can fail.
    build: { context: ., dockerfile: Containerfile }
    command: [topology, declare]
    depends_on: { rabbitmq: { condition: service_healthy }, postgres: { condition: service_healthy } }
    environment: &workers
      PMP_AMQP_URL: amqp://pmp:${PASSWORD:?}@rabbitmq/pmp
      PMP_MANAGEMENT_URL: http://pmp:${PASSWORD:?}@rabbitmq:15672
      PMP_STORE: postgresql://pmp:${PASSWORD:?}@postgres/pmp
      PMP_UNVERIFIED_HOSTS: '["rabbitmq", "postgres"]'
      PMP_PUBLISHERS: '{"pmp": ["*", "import.*"]}'
      PMP_SPEAKS_FOR: '{"pmp": ["applicants", "account_holders", "supervisors", "administrators"]}'
      PMP_TRANSPORT: folder
      PMP_ADMINISTRATORS: '["administrator@example.org"]'
      PMP_SEALING_KEYS: '{"k1": "${SEALING_KEY:?}"}'
      PMP_AUDIT_KEY: ${AUDIT_KEY:?}
      PMP_PORTAL_URL: http://127.0.0.1:8480

  pmp:
    <<: *pmp
    command: [run]
    depends_on: { topology: { condition: service_completed_successfully } }
    stop_grace_period: 60s
    volumes: ["data:/data"]
    environment: *workers

  portal:
    <<: *pmp
    command: [portal]
    depends_on: { topology: { condition: service_completed_successfully } }
    hostname: portal
    ports: ["127.0.0.1:8480:8480"]
    volumes: ["documents:/data"]
    environment:
      PMP_AMQP_URL: amqp://pmp:${PASSWORD:?}@rabbitmq/pmp
      PMP_UNVERIFIED_HOSTS: '["rabbitmq", "portal"]'
      PMP_SEALING_KEYS: '{"k1": "${SEALING_KEY:?}"}'
      PMP_PORTAL_URL: http://127.0.0.1:8480
      PMP_PORTAL_LISTEN: portal:8480
      PMP_PORTAL_DOCUMENTS: /data/documents

  sftp:
    <<: *pmp
    command: [sftp]
    depends_on: { topology: { condition: service_completed_successfully } }
    stop_grace_period: 60s
    hostname: sftp
    ports: ["127.0.0.1:2222:2222"]
    volumes: ["sftp:/data"]
    environment:
      PMP_AMQP_URL: amqp://pmp:${PASSWORD:?}@rabbitmq/pmp
      PMP_UNVERIFIED_HOSTS: '["rabbitmq"]'
      PMP_SFTP_LISTEN: sftp:2222
      PMP_SFTP_HOST_KEY: /data/host-key
      PMP_SFTP_SPOOL: /data/spool

volumes: { rabbitmq: {}, postgres: {}, data: {}, documents: {}, sftp: {} }
