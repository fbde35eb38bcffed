/**
 * The configuration: environment variables, read once, with every fault named at once.
 *
 * Each variable stands in `docs/reference/configuration.md`.
 *
 * Invariants:
 *   F1. A message never holds the value of a variable that may hold a password.
 */
import type { PublicOptions } from '../context/index.ts'
import { DEADLINE_MS_DEFAULT, DEADLINE_MS_MAX, type System } from '../model/index.ts'
import { HoldfastError } from '../errors/index.ts'
import { parseAddressRange } from '../policy/index.ts'
import { type Place, placeOf } from './endpoint-config.ts'

/** A validated configuration. */
export interface Config {
  /** The bind address of the public port. */
  readonly host: string
  /** The bind address of the services' internal ports. */
  readonly internalHost: string
  readonly public: Required<PublicOptions>
  /** 0 lets the system choose every port. */
  readonly port: number
  readonly directory: string
  readonly sessionsMax: number
  /** Server for all services, or `undefined` for embedded databases. */
  readonly databaseUrl: string | undefined
  /** By service name. */
  readonly databaseUrls: ReadonlyMap<string, string>
  /** Where services are that were placed, by name. */
  readonly places: ReadonlyMap<string, Place>
  /** The header by which each foreign service knows who calls, by its name. */
  readonly credentials: ReadonlyMap<string, Readonly<Record<string, string>>>
  /** The services that run in this process. */
  readonly services: readonly string[]
  /** The database of the registry, or `undefined` if there is none. */
  readonly registryUrl: string | undefined
  /** The host name under which others reach this process, as it stands in an origin. */
  readonly advertise: string
  /** Where NATS is, and how many of its servers keep each event; `undefined`: no broker. */
  readonly nats: { readonly servers: readonly string[]; readonly replicas: number } | undefined
  /** Where Redis is, if it is the broker. */
  readonly redisUrl: string | undefined
}

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Reads the configuration of a system.
 *
 * @throws HF_CONFIG_INVALID (effect none) naming every variable that cannot be used.
 */
export function readConfig(environment: Environment, system: System): Config {
  const faults: string[] = []
  const names = [...system.services, ...system.foreign].map((each) => each.name)
  const config: Config = {
    host: environment['HOST'] || '127.0.0.1',
    internalHost: internalHost(environment, faults),
    public: {
      trustedProxies: trustedProxies(environment, faults),
      timeoutMs: integer(
        environment,
        'HOLDFAST_PUBLIC_TIMEOUT_MS',
        { fallback: DEADLINE_MS_DEFAULT, min: 1, max: DEADLINE_MS_MAX },
        faults,
      ),
    },
    port: integer(
      environment,
      'PORT',
      { fallback: 4_000, min: 0, max: 65_535 - names.length },
      faults,
    ),
    directory: environment['HOLDFAST_DIR'] || '.holdfast',
    sessionsMax: integer(
      environment,
      'HOLDFAST_SESSIONS',
      { fallback: 10, min: 1, max: 100 },
      faults,
    ),
    databaseUrl: databaseUrl(environment, 'DATABASE_URL', faults),
    databaseUrls: byName(names, (name) =>
      databaseUrl(environment, `DATABASE_URL_${shout(name)}`, faults),
    ),
    places: byName(names, (name) => place(environment, `HOLDFAST_URL_${shout(name)}`, faults)),
    credentials: byName(
      system.foreign.map((each) => each.name),
      (name) => credentials(environment, `HOLDFAST_CREDENTIALS_${shout(name)}`, faults),
    ),
    services: services(environment, system, faults),
    registryUrl: databaseUrl(environment, 'HOLDFAST_REGISTRY_URL', faults),
    advertise: advertise(environment, faults),
    nats: nats(environment, faults),
    redisUrl: redisUrl(environment, faults),
  }
  if (faults.length === 0) return config
  throw new HoldfastError('HF_CONFIG_INVALID', { detail: faults.join('; '), particulars: faults })
}

/** `cartItems` is `CART_ITEMS` in a variable. */
export function shout(name: string): string {
  return name.replaceAll(/(?<=[a-z0-9])(?=[A-Z])/g, '_').toUpperCase()
}

function byName<T>(
  names: readonly string[],
  read: (name: string) => T | undefined,
): ReadonlyMap<string, T> {
  return new Map(
    names.flatMap((name) => {
      const value = read(name)
      return value === undefined ? [] : [[name, value] as const]
    }),
  )
}

/** Never derived from `HOST`: exposing the public port must not expose the internal ones. */
function internalHost(environment: Environment, faults: string[]): string {
  const host = environment['HOLDFAST_INTERNAL_HOST']
  if (host) return host
  if (environment['HOLDFAST_REGISTRY_URL'] && environment['HOLDFAST_ADVERTISE']) {
    faults.push(
      'HOLDFAST_ADVERTISE announces this process to others, but its internal ports listen on 127.0.0.1 by default: set HOLDFAST_INTERNAL_HOST to an address on your private network',
    )
  }
  return '127.0.0.1'
}

function trustedProxies(environment: Environment, faults: string[]): readonly string[] {
  const text = environment['HOLDFAST_TRUSTED_PROXIES']
  if (text === undefined || text === '') return []
  const ranges = text.split(',').map((each) => each.trim())
  for (const range of ranges.filter((each) => parseAddressRange(each) === undefined)) {
    faults.push(
      `HOLDFAST_TRUSTED_PROXIES must list IP addresses or CIDR ranges such as 10.0.0.0/8, not '${range.slice(0, 60)}'`,
    )
  }
  return ranges
}

/** An address of IPv6 stands in brackets in an origin, and is not taken there without them. */
function advertise(environment: Environment, faults: string[]): string {
  const name = environment['HOLDFAST_ADVERTISE'] ? 'HOLDFAST_ADVERTISE' : 'HOLDFAST_INTERNAL_HOST'
  const text = environment[name] || '127.0.0.1'
  const host = text.includes(':') && !text.startsWith('[') ? `[${text}]` : text
  const url = URL.parse(`http://${host}`)
  if (url?.href !== `http://${url?.hostname}/`)
    faults.push(`${name} must be a host name or an address without a port, not '${text}'`)
  return host
}

function integer(
  environment: Environment,
  name: string,
  { fallback, min, max }: { readonly fallback: number; readonly min: number; readonly max: number },
  faults: string[],
): number {
  const text = environment[name]
  if (text === undefined || text === '') return fallback
  const value = /^\d{1,6}$/.test(text) ? Number(text) : Number.NaN
  if (value >= min && value <= max) return value
  faults.push(`${name} must be a whole number from ${min} to ${max}, not '${text.slice(0, 20)}'`)
  return fallback
}

function databaseUrl(environment: Environment, name: string, faults: string[]): string | undefined {
  const text = environment[name]
  if (text === undefined || text === '') return undefined
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol === 'postgres:' || url?.protocol === 'postgresql:') return text
  faults.push(
    `${name} must look like postgres://user:password@host:5432/name (its value is not shown)`,
  )
  return undefined
}

function nats(environment: Environment, faults: string[]): Config['nats'] {
  const text = environment['HOLDFAST_NATS_URL']
  if (text === undefined || text === '') return undefined
  const servers = text.split(',').map((each) => each.trim())
  if (!servers.every(isNatsUrl)) {
    faults.push(
      'HOLDFAST_NATS_URL must look like nats://host:4222,nats://… (its value is not shown)',
    )
  }
  const fallback = servers.length >= 3 ? 3 : 1
  const limits = { fallback, min: 1, max: 5 }
  const replicas = integer(environment, 'HOLDFAST_NATS_REPLICAS', limits, faults)
  if (replicas % 2 === 0) {
    faults.push(
      `HOLDFAST_NATS_REPLICAS must be 1, 3 or 5: of ${replicas}, no more may fail than of ${replicas - 1}`,
    )
  }
  return { servers, replicas }
}

function redisUrl(environment: Environment, faults: string[]): string | undefined {
  const text = environment['HOLDFAST_REDIS_URL']
  if (text === undefined || text === '') return undefined
  if (!URL.canParse(text) || !/^rediss?:$/.test(new URL(text).protocol))
    faults.push('HOLDFAST_REDIS_URL must look like redis://host:6379 (its value is not shown)')
  if (environment['HOLDFAST_NATS_URL'])
    faults.push('HOLDFAST_NATS_URL and HOLDFAST_REDIS_URL are both set: a system has one broker')
  return text
}

function isNatsUrl(text: string): boolean {
  return URL.canParse(text) && /^(nats|tls):$/.test(new URL(text).protocol)
}

/** Those that Holdfast sets itself say what the request is, and not who sends it. */
const HEADER =
  /^(?!holdfast-|content-|host|connection|idempotency-key|trace)([\w-]+):\s*([\t\x20-\x7e]+)$/i

function credentials(
  environment: Environment,
  name: string,
  faults: string[],
): Readonly<Record<string, string>> | undefined {
  const text = environment[name]
  if (text === undefined || text === '') return undefined
  const [, header, value] = HEADER.exec(text) ?? []
  if (header !== undefined && value !== undefined) return { [header.toLowerCase()]: value }
  faults.push(
    `${name} must be one header, such as 'authorization: Bearer …' (its value is not shown)`,
  )
  return undefined
}

function place(environment: Environment, name: string, faults: string[]): Place | undefined {
  const text = environment[name]
  if (text === undefined || text === '') return undefined
  const found = placeOf(text)
  if (found === undefined)
    faults.push(
      `${name} must be an origin such as http://payments.internal:8080 without a path, several with commas, dns+http://host:port, srv+http://name, or 'registry'`,
    )
  else if (found.kind === 'registry' && !environment['HOLDFAST_REGISTRY_URL'])
    faults.push(`${name} is 'registry', but HOLDFAST_REGISTRY_URL does not say where that is`)
  return found
}

function services(environment: Environment, system: System, faults: string[]): readonly string[] {
  const all = system.services.map(({ name }) => name)
  const text = environment['HOLDFAST_SERVICES']
  if (text === undefined || text === '') return all
  const wanted = text.split(',').map((name) => name.trim())
  const unknown = wanted.filter((name) => !all.includes(name))
  if (unknown.length > 0)
    faults.push(
      `HOLDFAST_SERVICES names ${unknown.map((name) => `'${name}'`).join(', ')}; the system has ${all.join(', ')}`,
    )
  return all.filter((name) => wanted.includes(name))
}
