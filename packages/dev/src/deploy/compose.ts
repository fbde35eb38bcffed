/**
 * Generates a Compose file that runs a system on one machine, with PostgreSQL and one container per
 * service and worker (docs/services/containers.md).
 */
import { type System, toEnvName } from 'holdfast/internal'
import { countConnections, POOL_SIZE_DEFAULT } from './connection-budget.ts'
import { escapeDollars, type GeneratedFiles, headerFor, toYaml } from './generated-files.ts'
import { listProcessGroups } from './processes.ts'
import type { DeploySettings } from './settings.ts'
import {
  assertUniqueNames,
  baseEnvironment,
  listWorkloads,
  migrationCommand,
  networkEnvironment,
  PORTS,
  toDnsLabel,
  USER_ID,
  variableNotes,
  type Workload,
} from './workloads.ts'

/** The identity and the folder that `holdfast certs` uses. */
const IDENTITY = 'spiffe://holdfast.localhost/svc/{service}'
const CERTIFICATES = '${HOLDFAST_CERTS:-.holdfast/certs}'

const PASSWORD = '${POSTGRES_PASSWORD:?set it to letters and digits}'

/** For superusers, and for tools such as psql. */
const SPARE_CONNECTIONS = 20

const BASE_CONTAINER = {
  build: '.',
  // Compose mounts a key with the owner that it has on the host, and only the owner can read it.
  user: `\${HOLDFAST_UID:-${USER_ID}}`,
  init: true,
  read_only: true,
  tmpfs: ['/tmp'],
  cap_drop: ['ALL'],
  security_opt: ['no-new-privileges:true'],
}

/**
 * Generates the file. `folder` is the path from the project's root to `system.ts`.
 *
 * @throws HF_USAGE, HF_CONFIG_INVALID (effect none) if the settings or the names cannot be used.
 */
export function generateCompose(
  system: System,
  settings: DeploySettings,
  folder: string,
): GeneratedFiles {
  const name = toDnsLabel(system.name)
  const workloads = listWorkloads(system, settings)
  const published = workloads.filter(({ routes }) => routes.length > 0)
  // A migration can run while the previous release is still up.
  const connections = workloads.reduce(
    (sum, each) =>
      sum + countConnections(each, poolSizeOf(each), listProcessGroups(each).length + 1),
    SPARE_CONNECTIONS,
  )
  const migrations = workloads.map(migrationNameOf)
  const containers = [
    ['postgres', createPostgres(connections)] as const,
    ...workloads.flatMap((each) => [
      [migrationNameOf(each), createMigration(each, folder)] as const,
      ...listProcessGroups(each).map((group) => {
        const position = group.isWorker ? -1 : published.indexOf(each)
        return [group.name, createService(group.workload, position, migrations)] as const
      }),
    ]),
  ]
  assertUniqueNames(containers.map(([each]) => each))
  const keys = workloads.map((each) => [
    `${each.name}.pem`,
    { file: `${CERTIFICATES}/${each.service.name}.pem` },
  ])
  const document = {
    name,
    services: Object.fromEntries(containers),
    volumes: { postgres: {} },
    secrets: { 'ca.crt': { file: `${CERTIFICATES}/ca.crt` }, ...Object.fromEntries(keys) },
  }
  const variables = new Set(['POSTGRES_PASSWORD', ...workloads.flatMap(({ secrets }) => secrets)])
  const ignored = listIgnored(settings).join(', ')
  return {
    files: { 'compose.yaml': headerFor('compose') + toYaml([document]) },
    notes: [
      `Before \`docker compose up\`, run \`holdfast export docker\` and \`holdfast certs\`, and set ${[...variables].join(', ')}.`,
      ...variableNotes(workloads),
      ...(ignored
        ? [`These settings are only for Kubernetes, and were not used: ${ignored}.`]
        : []),
    ],
  }
}

const USED_SETTINGS = new Set(['entry', 'poolSize', 'environment', 'secrets', 'broker', 'jobs'])

function listIgnored(settings: object, prefix = ''): readonly string[] {
  return Object.entries(settings).flatMap(([key, value]) => {
    if (key !== 'services' && key !== 'workers') return USED_SETTINGS.has(key) ? [] : [prefix + key]
    return Object.entries<object>(value).flatMap(([name, each]) =>
      listIgnored(each, `${prefix}${key}.${name}.`),
    )
  })
}

function migrationNameOf({ name }: Workload): string {
  return `${name}-migrate`
}

function poolSizeOf({ settings }: Workload): number {
  return settings.poolSize ?? POOL_SIZE_DEFAULT
}

function createPostgres(connections: number): object {
  return {
    image: 'postgres:18',
    command: ['postgres', '-c', `max_connections=${connections}`],
    environment: { POSTGRES_PASSWORD: PASSWORD },
    volumes: ['postgres:/var/lib/postgresql'],
    // While it initializes, the image runs a temporary server that accepts no TCP connections.
    healthcheck: {
      test: ['CMD', 'pg_isready', '-h', '127.0.0.1', '-U', 'postgres'],
      interval: '2s',
      retries: 30,
    },
    restart: 'unless-stopped',
  }
}

function createMigration(workload: Workload, folder: string): object {
  return {
    ...BASE_CONTAINER,
    command: migrationCommand(folder),
    environment: toEnvironment(workload, {}, workload.settings.secrets ?? []),
    depends_on: { postgres: { condition: 'service_healthy' } },
  }
}

/** `position` is the service's place among those with public routes, or -1. */
function createService(
  workload: Workload,
  position: number,
  migrations: readonly string[],
): object {
  const { name, service, secrets, optionalSecrets, shutdownSeconds } = workload
  const values = {
    ...networkEnvironment(workload, (callee) => `https://${callee}:${PORTS.internal}`),
    HOLDFAST_IDENTITY: IDENTITY,
    HOLDFAST_TLS_CERT: `/run/secrets/${name}.pem`,
    HOLDFAST_TLS_KEY: `/run/secrets/${name}.pem`,
    HOLDFAST_TLS_CA: '/run/secrets/ca.crt',
  }
  const hostPort = `\${${toEnvName(service.name)}_PORT:-${PORTS.public + position}}`
  const probe = `fetch('http://127.0.0.1:${PORTS.health}/readyz').then((r) => process.exit(r.ok ? 0 : 1))`
  return {
    ...BASE_CONTAINER,
    environment: {
      ...toEnvironment(workload, values, secrets),
      ...Object.fromEntries(optionalSecrets.map((each) => [each, `\${${each}:-}`])),
    },
    secrets: ['ca.crt', `${name}.pem`],
    ports: position === -1 ? undefined : [`127.0.0.1:${hostPort}:${PORTS.public}`],
    // Waiting only for its own migration would start a part of a release that has failed.
    depends_on: Object.fromEntries(
      migrations.map((each) => [each, { condition: 'service_completed_successfully' }]),
    ),
    healthcheck: {
      test: ['CMD', 'node', '-e', probe],
      interval: '5s',
      timeout: '5s',
      start_period: '60s',
    },
    stop_grace_period: `${shutdownSeconds}s`,
    restart: 'unless-stopped',
  }
}

function toEnvironment(
  workload: Workload,
  own: Readonly<Record<string, string>>,
  secrets: readonly string[],
): object {
  const values = Object.entries({ ...baseEnvironment(workload, poolSizeOf(workload)), ...own })
  return {
    ...Object.fromEntries(values.map(([name, value]) => [name, escapeDollars(value)])),
    DATABASE_URL: `postgres://postgres:${PASSWORD}@postgres:5432/postgres`,
    ...Object.fromEntries(secrets.map((name) => [name, `\${${name}:?}`])),
  }
}
