/**
 * Derives what each service needs in order to run in a container of its own, on any platform.
 *
 * Invariants:
 *   workloads-ignore-service-order: The result does not depend on the order of the services. Every container uses the
 *     same ports.
 *   secrets-appear-by-name: A secret appears only as the name of its variable.
 *   only-callers-get-addresses: A service has the address of another only if it calls it, or delivers events to it
 *     directly.
 */
import {
  type Config,
  DEADLINE_MS_MAX,
  DELIVERY_MS_MAX,
  edgeOperations,
  HoldfastError,
  isForeign,
  isThirdParty,
  listDirectTargets,
  listPermissions,
  publicRoutes,
  readConfig,
  type Service,
  type System,
  toEnvName,
  webhookSecretVariable,
  hasOnlyTopics,
} from 'holdfast/internal'
import { type DeploySettings, invalidSettings, type ServiceSettings } from './settings.ts'

/** The ports of every container. */
export const PORTS = { public: 4_000, internal: 4_001, health: 4_002, metrics: 9_464 } as const

/** The user and group `node` of the official images. */
export const USER_ID = 1_000

/** One service in a container of its own. */
export interface Workload {
  readonly service: Service
  /** The service's name as a DNS label. */
  readonly name: string
  /** The shared settings, combined with those of the service. */
  readonly settings: ServiceSettings
  readonly routes: readonly string[]
  /** The services to whose internal port it connects. */
  readonly callees: readonly string[]
  /** The services, clients and external producers that connect to its internal port. */
  readonly callers: readonly string[]
  /** The external services that it calls. */
  readonly providers: readonly string[]
  readonly usesBroker: boolean
  /** The variable with the URL of each database: one per shard. */
  readonly databaseVariables: readonly string[]
  /** The other variables that the deployment must supply. */
  readonly secrets: readonly string[]
  readonly optionalSecrets: readonly string[]
  /** The longest time from SIGTERM until the process exits. */
  readonly shutdownSeconds: number
}

/** Leaves room for suffixes in a DNS label of 63 characters. */
const NAME_CHARS_MAX = 44

/** The variables that the generated files set or rely on. */
const RESERVED =
  /^(?:NODE_ENV|HOST|PORT|DATABASE_URL.*|HOLDFAST_(?:SERVICES|ROLE|DB_POOL_SIZE|IDENTITY|ALLOW_PLAINTEXT|(?:KAFKA|REDIS)_URL.*|(?:HEALTH|METRICS)_PORT|(?:INTERNAL|TLS|MESH)_.*))$/

/** The variables that can be validated without the secrets. */
const VALIDATED = /^HOLDFAST_(?:.*_MS$|SHARDS_|URL_|ETCD_|TRUSTED_PROXIES$|ACCESS$)/

/** Lists the workloads by name. @throws HF_USAGE, HF_CONFIG_INVALID (effect none) */
export function listWorkloads(system: System, settings: DeploySettings): readonly Workload[] {
  const internal = new Set(system.services.map(({ name }) => name))
  const topicOwners = system.external.filter(({ contract }) => hasOnlyTopics(contract))
  const connections = listPermissions(system).filter(({ kind, caller, service }) => {
    const isBrokered = kind === 'event' && settings.broker !== undefined && internal.has(caller)
    if (topicOwners.some(({ name }) => name === caller)) return false
    return caller !== service && internal.has(service) && !isBrokered
  })
  return system.services
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .map((service) => {
      const given = combineSettings(settings, settings.services?.[service.name] ?? {})
      const own = { ...given, environment: { ...LONG_SHUTDOWN, ...given.environment } }
      const config = readOwnConfig(system, own)
      const targets = listDirectTargets(system, service)
      const providers = sorted(targets.filter((target) => !internal.has(target)))
      const usesBroker = settings.broker !== undefined && hasEvents(service)
      const routes = publicRoutes({ services: [service], http: system.http })
      const database = `DATABASE_URL_${toEnvName(service.name)}`
      const [, ...otherShards] = config.shards.get(service.name) ?? []
      const secrets = sorted([
        ...(usesBroker ? [`HOLDFAST_${settings.broker?.kind.toUpperCase()}_URL`] : []),
        ...providers.map(urlVariable).filter((each) => own.environment?.[each] === undefined),
        ...webhookVariables(service),
        ...(own.secrets ?? []),
      ])
      return {
        service,
        name: toDnsLabel(service.name),
        settings: own,
        routes,
        callees: sorted(
          connections.filter((each) => each.caller === service.name).map((each) => each.service),
        ),
        callers: sorted(
          connections.filter((each) => each.service === service.name).map((each) => each.caller),
        ),
        providers,
        usesBroker,
        databaseVariables: [
          database,
          ...otherShards.map(({ name }) => `${database}__${name.toUpperCase()}`),
        ],
        secrets,
        optionalSecrets: providers
          .filter((name) => isThirdParty(system, name))
          .map((name) => `HOLDFAST_CREDENTIALS_${toEnvName(name)}`)
          .filter((each) => !secrets.includes(each)),
        shutdownSeconds: shutdownSeconds(system, service, config),
      }
    })
}

function combineSettings(shared: ServiceSettings, own: ServiceSettings): ServiceSettings {
  return {
    ...shared,
    ...own,
    environment: { ...shared.environment, ...own.environment },
    secrets: [...(shared.secrets ?? []), ...(own.secrets ?? [])],
    extraEgress: [...(shared.extraEgress ?? []), ...(own.extraEgress ?? [])],
    extraIngress: [...(shared.extraIngress ?? []), ...(own.extraIngress ?? [])],
  }
}

function readOwnConfig(
  system: System,
  { environment = {}, secrets = [] }: ServiceSettings,
): Config {
  const addresses = new Set(system.services.map(({ name }) => urlVariable(name)))
  for (const name of [...Object.keys(environment), ...secrets]) {
    if (RESERVED.test(name) || addresses.has(name))
      throw invalidSettings(`remove ${name}, which the generated files set or rely on`)
    if (secrets.includes(name) && name in environment)
      throw invalidSettings(`${name} is in both \`environment\` and \`secrets\``)
  }
  const validated = Object.entries(environment).filter(([name]) => VALIDATED.test(name))
  return readConfig({ ...Object.fromEntries(validated), NODE_ENV: 'production' }, system)
}

function hasEvents({ contract, subscriptions }: Service): boolean {
  const operations = Object.values(contract['~contract'].operations)
  return subscriptions.length > 0 || operations.some(({ kind }) => kind === 'event')
}

function webhookVariables({ name, contract }: Service): readonly string[] {
  return Object.values(contract['~contract'].operations)
    .filter((each) => each.kind !== 'event' && each.http?.webhook !== undefined)
    .map((each) => webhookSecretVariable(`${name}.${each.name}`))
}

/** The generated files also set the time until a kill, so they need not fit the 10 seconds of the defaults. */
const LONG_SHUTDOWN: Readonly<Record<string, string>> = {
  HOLDFAST_SHUTDOWN_DELAY_MS: '12000',
  HOLDFAST_SHUTDOWN_GRACE_MS: '25000',
}

/** Time to release leases, close connections and flush telemetry. */
const SHUTDOWN_MARGIN_MS = 10_000
const DEPENDENCY_CLOSE_MS_MAX = 10_000

/** Adds up the steps of `drain`, which run one after the other. */
function shutdownSeconds(system: System, service: Service, config: Config): number {
  const hasRoutes = publicRoutes({ services: [service], http: system.http }).length > 0
  const deadlinesMs = [...system.services, ...system.external.filter(isForeign), ...system.clients]
    .flatMap(({ uses }) => uses.flatMap(edgeOperations))
    .filter(({ target }) => target === service.name)
    .map(({ policy }) => policy.deadlineMs)
  const { jobs, leaders, followers, projections, dependencies } = service
  const hasWorkers = [jobs, leaders, followers, projections].some(({ length }) => length > 0)
  const totalMs =
    config.shutdownDelayMs +
    (hasRoutes ? config.public.timeoutMs : 0) +
    Math.max(hasWorkers ? Math.max(DEADLINE_MS_MAX, config.shutdownGraceMs) : 0, ...deadlinesMs) +
    // An event can wait for a slot as long as it can run.
    (hasEvents(service) ? 2 * DELIVERY_MS_MAX : 0) +
    dependencies.filter(({ close }) => close !== undefined).length * DEPENDENCY_CLOSE_MS_MAX +
    SHUTDOWN_MARGIN_MS
  return Math.ceil(totalMs / 1_000)
}

/** The variables of both a service and its migration. */
export function baseEnvironment(
  { service, settings }: Workload,
  poolSize: number,
): Record<string, string> {
  return {
    NODE_ENV: 'production',
    HOLDFAST_SERVICES: service.name,
    OTEL_SERVICE_NAME: service.name,
    HOLDFAST_DB_POOL_SIZE: String(poolSize),
    ...settings.environment,
  }
}

/** The variables that open a service's ports and give it the addresses of its callees. */
export function networkEnvironment(
  { service, callees }: Workload,
  addressOf: (label: string) => string,
): Record<string, string> {
  return {
    HOST: '0.0.0.0',
    PORT: String(PORTS.public),
    HOLDFAST_INTERNAL_HOST: '0.0.0.0',
    [`HOLDFAST_INTERNAL_PORT_${toEnvName(service.name)}`]: String(PORTS.internal),
    HOLDFAST_HEALTH_PORT: String(PORTS.health),
    ...Object.fromEntries(callees.map((each) => [urlVariable(each), addressOf(toDnsLabel(each))])),
  }
}

/** Returns the command that migrates the system in a folder of the image. */
export function migrationCommand(folder: string): readonly string[] {
  return ['node', 'node_modules/holdfast/bin/holdfast.js', 'migrate', folder]
}

/** Warns about variables that the services may need but that the generated files do not set. */
export function variableNotes(workloads: readonly Workload[]): readonly string[] {
  return [
    ...jwtNotes(workloads),
    ...workloads.flatMap(sharedSecretNotes),
    ...workloads.flatMap(dependencyNotes),
  ]
}

function dependencyNotes({ name, service }: Workload): readonly string[] {
  const names = service.dependencies.map((each) => each.name)
  const fix =
    'Add the variables that they read to `environment` or `secrets`, because its container gets no others.'
  return names.length === 0 ? [] : [`${name} has the dependencies ${names.join(', ')}. ${fix}`]
}

function sharedSecretNotes({ name, service, secrets }: Workload): readonly string[] {
  const usesSecret = service.authenticators.some(({ hmac }) => hmac !== undefined)
  if (!usesSecret || secrets.includes('HOLDFAST_JWT_SECRET')) return []
  const fix = 'Unless its options have it, add HOLDFAST_JWT_SECRET to `secrets`.'
  return [`${name} uses \`jwt\` with a shared secret. ${fix}`]
}

function jwtNotes(workloads: readonly Workload[]): readonly string[] {
  const names = workloads
    .filter(({ service }) =>
      service.authenticators.some(({ kind, hmac }) => kind === 'jwt' && !hmac),
    )
    .filter(
      ({ settings, secrets }) =>
        !settings.environment?.['HOLDFAST_JWT_JWKS'] && !secrets.includes('HOLDFAST_JWT_JWKS'),
    )
    .map(({ name }) => name)
  const fix =
    'Unless its options have them, add HOLDFAST_JWT_ISSUER, HOLDFAST_JWT_JWKS and HOLDFAST_JWT_AUDIENCE to `environment`.'
  return names.length === 0 ? [] : [`\`jwt\` is used by ${names.join(', ')}. ${fix}`]
}

/** Returns the variable with the address of a service. */
export function urlVariable(name: string): string {
  return `HOLDFAST_URL_${toEnvName(name)}`
}

/** Converts a name as `{service:kebab}` does. @throws HF_USAGE if that gives no valid label. */
export function toDnsLabel(name: string): string {
  const label = name.replaceAll(/(?<!^)[A-Z]/g, (letter) => `-${letter}`).toLowerCase()
  if (/^[a-z](?:[a-z0-9-]*[a-z0-9])?$/.test(label) && label.length <= NAME_CHARS_MAX) return label
  throw invalidName(`'${name}' does not give a DNS label of at most ${NAME_CHARS_MAX} characters`)
}

/** @throws HF_USAGE (effect none) if a generated name would replace another. */
export function assertUniqueNames(names: readonly string[]): void {
  const duplicate = names.find((name, index) => names.indexOf(name) !== index)
  if (duplicate !== undefined) throw invalidName(`two generated resources would be '${duplicate}'`)
}

function invalidName(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail, fix: 'Rename the service or the system.' })
}

function sorted(names: readonly string[]): readonly string[] {
  return [...new Set(names)].toSorted()
}
