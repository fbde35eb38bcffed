/**
 * Finds the server programs that integration tests run: on PATH, where Debian installs them, or where
 * `install-servers.ts` does.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { delimiter, join } from 'node:path'

/** The major versions that the integration suite covers, newest first. */
export const POSTGRES_VERSIONS = ['18', '14'] as const

/** A server or a test tool, by the name of its package. */
export type Server =
  | `postgresql-${(typeof POSTGRES_VERSIONS)[number]}`
  | 'redis-server'
  | 'kafka'
  | 'pgbouncer'
  | 'etcd-server'
  | 'chromium'
  | 'nginx'
  | 'seaweedfs'
  | 'prometheus'
  | 'kubernetes-server'
  | 'docker-compose'
  | 'python3'
  | 'go'
  | 'buildah'
  | 'actionlint'
  | 'pgbouncer-trixie'
  | 'hurl'
  | 'schemathesis'
  | 'patroni-4.1.6'

/** What the integration suite needs. */
export const INTEGRATION_SERVERS: readonly Server[] = [
  ...POSTGRES_VERSIONS.map((version) => `postgresql-${version}` as const),
  'redis-server',
  'kafka',
  'pgbouncer',
  'etcd-server',
  'chromium',
  'nginx',
  'seaweedfs',
  'prometheus',
  'kubernetes-server',
  'docker-compose',
  'python3',
  'go',
]

/** The programs that are not named after their package. */
const PROGRAMS: Partial<Record<Server, string>> = {
  'etcd-server': 'etcd',
  seaweedfs: 'weed',
  kafka: 'holdfast-kafka-run-class',
  'kubernetes-server': 'kube-apiserver',
}

const SYSTEM_DIRECTORY = '/opt/holdfast-test-servers'

/**
 * Where servers are installed, shared by all checkouts. Root does not use its home directory, because PostgreSQL
 * then runs as another user, who must be able to read the programs.
 */
export const INSTALL_DIRECTORY: string =
  process.getuid?.() === 0 ? SYSTEM_DIRECTORY : join(homedir(), '.cache', 'holdfast-test-servers')

/** The PostgreSQL versions to test, newest first: all of them, or the one in `TEST_POSTGRES_VERSION`. */
export function postgresServers(): readonly Server[] {
  const wanted = process.env['TEST_POSTGRES_VERSION']
  const versions = POSTGRES_VERSIONS.filter((version) => wanted === undefined || version === wanted)
  if (versions.length === 0) {
    throw new Error(`TEST_POSTGRES_VERSION is '${wanted}'. Use ${POSTGRES_VERSIONS.join(' or ')}.`)
  }
  return versions.map((version) => `postgresql-${version}` as const)
}

/** The path of the server's program, or `undefined` if it is not installed. */
export function findServer(server: Server): string | undefined {
  const version = /^postgresql-(\d+)$/.exec(server)?.[1]
  const directories = [
    ...[INSTALL_DIRECTORY, SYSTEM_DIRECTORY].flatMap((directory) =>
      ['bin', 'usr/bin', 'usr/sbin'].map((each) => join(directory, server, each)),
    ),
    version === undefined ? '/usr/sbin' : `/usr/lib/postgresql/${version}/bin`,
    ...(process.env['PATH'] ?? '').split(delimiter),
  ]
  const name = PROGRAMS[server] ?? server
  if (version === undefined) return directories.map((each) => join(each, name)).find(existsSync)
  const found = directories
    .map((each) => join(each, 'postgres'))
    .filter(existsSync)
    .find((program) => {
      const { status, stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' })
      return status === 0 && stdout.includes(`(PostgreSQL) ${version}.`)
    })
  // Callers look for initdb and pg_ctl in the same directory.
  return found === undefined ? undefined : realpathSync(found)
}

/** The program of the first of these servers that is installed. Throws if none is, and always in a suite without servers. */
export function requireServer(...servers: readonly Server[]): string {
  const names = servers.join(' or ')
  if (process.env['TEST_ENGINES'] === 'pglite') {
    throw new Error(
      `This test needs ${names}, but its suite runs without servers. Give its file another suffix, ` +
        'or put it inside `if (engines.includes(postgres))`. See "Tests" in CONTRIBUTING.md.',
    )
  }
  for (const server of servers) {
    const program = findServer(server)
    if (program !== undefined) return program
  }
  throw new Error(
    `${names} is not installed. \`npm test\` installs it for a \`.system.test.ts\` file.`,
  )
}
