# Two members and a witness on one machine (docs/CONTAINERS.md). Set MODULE in a file named .env.
x-container: &container
  build: .
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  # Above closeTimeoutMs. The default of 10 s could cut off a handover.
  stop_grace_period: 80s
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:7481/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    # A member is not ready while it recovers or catches up.
    start_period: 5m

x-member: &member
  <<: *container
  command: [run, '${MODULE:?set MODULE to the file that exports your service}', --config, /etc/hotpair/member.json]
  # The witness stops last, because a stopping member may need it.
  depends_on: [witness]
  configs: [{ source: member, target: /etc/hotpair/member.json }]
  secrets: [secret, client, operator, tls.crt, tls.key]

services:
  a:
    <<: *member
    environment: { MEMBER: a, HOTPAIR_TOKEN_FILE: /run/secrets/operator }
    ports: ['127.0.0.1:7500:7500', '127.0.0.1:7502:7502']
    volumes: ['data-a:/data']
  b:
    <<: *member
    environment: { MEMBER: b, HOTPAIR_TOKEN_FILE: /run/secrets/operator }
    ports: ['127.0.0.1:7501:7500', '127.0.0.1:7503:7502']
    volumes: ['data-b:/data']
  witness:
    <<: *container
    command: [witness, --config, /etc/hotpair/witness.json]
    configs: [{ source: witness, target: /etc/hotpair/witness.json }]
    secrets: [secret]
    volumes: ['data-witness:/data']

volumes:
  data-a:
  data-b:
  data-witness:

configs:
  member: { file: member.json }
  witness: { file: witness.json }

# Compose mounts these files as they are, so user 1000 must be able to read them.
secrets:
  secret: { file: secrets/secret }
  client: { file: secrets/client }
  operator: { file: secrets/operator }
  tls.crt: { file: secrets/tls.crt }
  tls.key: { file: secrets/tls.key }
