/**
 * Reads `holdfast.deploy.json`, which holds what the declarations cannot know about a deployment.
 * The settings are documented in `docs/services/reference/deployment.md`.
 */
import { HoldfastError, parseAddressRange, type System } from 'holdfast/internal'

/** The name of the file, which is next to `system.ts` or `package.json`. */
export const SETTINGS_FILE = 'holdfast.deploy.json'

/** The other end of a network policy's rule. Without a location, it is any address. */
export interface Peer {
  readonly cidrs?: readonly string[]
  readonly namespace?: string
  readonly podLabels?: Readonly<Record<string, string>>
  readonly port?: number
}

/** A PostgreSQL server. */
export interface DatabaseSettings extends Peer {
  /** The connections that the system may open on it. */
  readonly maxConnections?: number
  readonly separateMigrationRole?: boolean
}

/** The settings that apply to all services, and that each service can replace or extend. */
export interface ServiceSettings {
  readonly replicas?: number
  readonly poolSize?: number
  readonly cpu?: string
  readonly memory?: string
  readonly environment?: Readonly<Record<string, string>>
  readonly secrets?: readonly string[]
  readonly database?: DatabaseSettings
  readonly extraEgress?: readonly Peer[]
  readonly extraIngress?: readonly Peer[]
  /** Only for one service. */
  readonly workers?: Readonly<Record<string, WorkerSettings>>
}

/** Processes that run the named jobs, or without `jobs` all background work. */
interface WorkerSettings extends Pick<ServiceSettings, 'replicas' | 'cpu' | 'memory'> {
  readonly jobs?: readonly string[]
}

/** The validated contents of the file. */
export interface DeploySettings extends ServiceSettings {
  readonly entry?: string
  /** The files and folders that the image gets besides source code, manifests and migrations. */
  readonly include?: readonly string[]
  readonly image?: string
  readonly namespace?: string
  readonly clusterDomain?: string
  readonly issuer?: { readonly name: string; readonly kind: 'Issuer' | 'ClusterIssuer' }
  readonly broker?: Peer & { readonly kind: 'kafka' | 'redis' }
  readonly dns?: Peer
  readonly telemetry?: Peer
  readonly jwks?: Peer
  readonly etcd?: Peer
  readonly proxy?: Peer
  readonly ingress?: Peer
  readonly metrics?: Peer
  readonly external?: Readonly<Record<string, Peer>>
  readonly clients?: Readonly<Record<string, Peer>>
  readonly services?: Readonly<Record<string, ServiceSettings>>
}

/** Returns the problems of a value. They never quote it, because it could be a misplaced secret. */
type Check = (value: unknown, path: string) => readonly string[]

const expect =
  (description: string, isValid: (value: unknown) => boolean): Check =>
  (value, path) =>
    isValid(value) ? [] : [`${path} must be ${description}`]

const text = (description: string, pattern: RegExp): Check =>
  expect(description, (value) => typeof value === 'string' && pattern.test(value))

const integer = (min: number, max: number): Check =>
  expect(
    `an integer from ${min} to ${max}`,
    (value) => typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max,
  )

const list =
  (check: Check): Check =>
  (value, path) =>
    Array.isArray(value) && value.length > 0
      ? value.flatMap((each, index) => check(each, `${path}[${index}]`))
      : [`${path} must be a list that is not empty`]

const record =
  (checkEntry: (key: string) => Check): Check =>
  (value, path) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.entries(value).flatMap(([key, each]) =>
          checkEntry(key)(each, path === '' ? key : `${path}.${key}`),
        )
      : [`${path || 'the file'} must be an object`]

function object(fields: Readonly<Record<string, Check>>, required: readonly string[] = []): Check {
  const known = new Map(Object.entries(fields))
  const unknown: Check = (_, path) => [
    `${path} is unknown (valid: ${[...known.keys()].join(', ') || 'none'})`,
  ]
  return (value, path) => [
    ...record((key) => known.get(key) ?? unknown)(value, path),
    ...required.filter((key) => !(key in Object(value))).map((key) => `${path}.${key} is required`),
  ]
}

const DNS_LABEL = text('a lowercase name such as my-shop', /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/)
const VARIABLE = /^[A-Za-z_]\w*$/
const PORT = integer(1, 65_535)
const LOCATION = {
  cidrs: list(
    expect(
      'a range such as 10.0.0.0/16',
      (value) =>
        typeof value === 'string' && value.includes('/') && parseAddressRange(value) !== undefined,
    ),
  ),
  namespace: DNS_LABEL,
  podLabels: record(() => text('a label value', /^[\w.-]{0,63}$/)),
}
const PEER = { ...LOCATION, port: PORT }

/** Names that usually hold a secret, and URLs with a user or a password. */
const SECRET_NAME =
  /^DATABASE_.*URL|^HOLDFAST_(?:CREDENTIALS|WEBHOOK_SECRET)_|(?:SECRET|PASSWORD|TOKEN|_KEY|OTLP.*_HEADERS)$/
const SECRET_VALUE = /:\/\/[^/\s]*@/

function checkVariable(name: string): Check {
  return (value, path) => {
    if (!VARIABLE.test(name)) return [`${path} is not a valid variable name`]
    if (typeof value !== 'string') return [`${path} must be a string`]
    return SECRET_NAME.test(name) || SECRET_VALUE.test(value)
      ? [`${path} looks like a secret, so list its name in \`secrets\` instead`]
      : []
  }
}

const SERVICE = {
  replicas: integer(1, 1_000),
  poolSize: integer(1, 100),
  cpu: text('a quantity such as 250m', /^\d+(?:\.\d+|m)?$/),
  memory: text('a quantity such as 512Mi', /^\d+[MG]i$/),
  environment: record(checkVariable),
  secrets: list(text('a variable name', VARIABLE)),
  database: object({
    ...PEER,
    maxConnections: integer(1, 1_000_000),
    separateMigrationRole: expect('true or false', (value) => typeof value === 'boolean'),
  }),
  extraEgress: list(object(PEER, ['port'])),
  extraIngress: list(object(PEER, ['port'])),
}

const WORKER = object({
  jobs: list(text('the name of a job', /^[^,]+$/)),
  replicas: SERVICE.replicas,
  cpu: SERVICE.cpu,
  memory: SERVICE.memory,
})

const WORKERS = record((name) => (value, path) => [
  ...DNS_LABEL(name, path),
  ...WORKER(value, path),
])

function schemaFor({ services, external, clients }: System): Check {
  const byName = (named: readonly { readonly name: string }[], check: Check): Check =>
    object(Object.fromEntries(named.map(({ name }) => [name, check])))
  return object({
    ...SERVICE,
    include: list(
      text('a relative path such as views or locales/*.json', /^(?!\.\.?(?:\/|$)|\/)[\w.*@/ -]+$/),
    ),
    entry: text('a relative path such as src/main.ts', /^\w[\w.-]*(?:\/\w[\w.-]*)*$/),
    image: text('an image reference such as registry.example/shop:1.4.0', /^[a-z0-9][\w.:/@-]*$/),
    namespace: DNS_LABEL,
    clusterDomain: text('a domain such as cluster.local', /^[a-z0-9-]+(?:\.[a-z0-9-]+)*$/),
    issuer: object(
      { name: DNS_LABEL, kind: text('Issuer or ClusterIssuer', /^(?:Cluster)?Issuer$/) },
      ['name', 'kind'],
    ),
    broker: object({ ...PEER, kind: text('kafka or redis', /^(?:kafka|redis)$/) }, ['kind']),
    dns: object(LOCATION),
    telemetry: object(PEER),
    jwks: object(PEER),
    etcd: object(PEER),
    proxy: object(PEER),
    ingress: object(LOCATION),
    metrics: object(LOCATION),
    external: byName(external, object(PEER)),
    clients: byName([...clients, ...external], object(LOCATION)),
    services: byName(services, object({ ...SERVICE, workers: WORKERS })),
  })
}

/** Validates the settings of a system. @throws HF_USAGE (effect none) with every problem. */
export function parseSettings(value: unknown, system: System): DeploySettings {
  const problems = schemaFor(system)(value, '')
  // The schema has checked every field.
  if (problems.length === 0) return value as DeploySettings
  throw invalidSettings(problems.join('; '))
}

/** Creates the error for settings that cannot be used. */
export function invalidSettings(problem: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `${SETTINGS_FILE}: ${problem}`,
    fix: 'Correct the file. The settings are listed in node_modules/holdfast-dev/docs/services/reference/deployment.md.',
  })
}
