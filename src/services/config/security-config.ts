/**
 * Reads the settings that protect the internal ports: mutual TLS, a service mesh, or neither.
 *
 * Invariants:
 *   incomplete-security-config-fails: An incomplete or contradictory set of variables is an error. It never results in
 *     plain text.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import {
  describeInvalidIdentities,
  hasServicePlaceholder,
  type IdentityOptions,
} from '../../calls/policy/service-identity.ts'
import { parseAddressRange } from '../../core/http/client-address.ts'
import { isDevelopmentOrTest } from './node-env.ts'

/** The headers in which a sidecar can report the caller's identity. */
export type MeshHeader = 'x-forwarded-client-cert' | 'l5d-client-id'

/** The settings of mutual TLS. The paths can contain a placeholder for the service's name. */
export interface TlsConfig extends IdentityOptions {
  readonly kind: 'tls'
  readonly certFile: string
  readonly keyFile: string
  readonly caFile: string
}

/** The settings for a service mesh whose sidecar terminates TLS. */
export interface MeshConfig extends IdentityOptions {
  readonly kind: 'mesh'
  readonly header: MeshHeader
  /** The addresses or CIDR ranges from which the sidecar connects. */
  readonly sidecar: readonly string[]
}

/** How the internal ports are protected. */
export type SecurityConfig =
  | TlsConfig
  | MeshConfig
  | { readonly kind: 'plaintext'; readonly isAllowed: boolean }

type Environment = Readonly<Record<string, string | undefined>>

/** What `readSecurityConfig` needs to know about the rest of the configuration. */
export interface SecurityContext {
  /** The services that run in this process. */
  readonly services: readonly string[]
  /** The value of each `HOLDFAST_IDENTITY_<NAME>`, by name. */
  readonly identities: Readonly<Record<string, string>>
}

const TLS_VARIABLES = ['HOLDFAST_TLS_CERT', 'HOLDFAST_TLS_KEY', 'HOLDFAST_TLS_CA']
const MESH_VARIABLES = ['HOLDFAST_MESH_HEADER', 'HOLDFAST_MESH_SIDECAR']
/** Reads the settings, and adds a description of each invalid one to `problems`. */
export function readSecurityConfig(
  environment: Environment,
  context: SecurityContext,
  problems: string[],
): SecurityConfig {
  const isSet = (name: string): boolean => Boolean(environment[name])
  const allow = environment['HOLDFAST_ALLOW_PLAINTEXT'] || 'false'
  if (allow !== 'true' && allow !== 'false')
    problems.push(`HOLDFAST_ALLOW_PLAINTEXT must be true or false, not '${allow.slice(0, 20)}'`)
  const plaintext = { kind: 'plaintext', isAllowed: allow === 'true' } as const
  const [usesTls, usesMesh] = [TLS_VARIABLES.some(isSet), MESH_VARIABLES.some(isSet)]
  if ([usesTls, usesMesh, plaintext.isAllowed].filter(Boolean).length > 1) {
    problems.push('set only one of HOLDFAST_TLS_*, HOLDFAST_MESH_* and HOLDFAST_ALLOW_PLAINTEXT')
    return plaintext
  }
  if (!usesTls && !usesMesh) {
    if (isSet('HOLDFAST_IDENTITY'))
      problems.push('HOLDFAST_IDENTITY has no effect without HOLDFAST_TLS_* or HOLDFAST_MESH_*')
    return plaintext
  }
  const required = [...(usesTls ? TLS_VARIABLES : MESH_VARIABLES), 'HOLDFAST_IDENTITY']
  const missing = required.filter((name) => !isSet(name))
  if (missing.length > 0) {
    problems.push(`${usesTls ? 'mutual TLS' : 'a service mesh'} also needs ${missing.join(', ')}`)
    return plaintext
  }
  const config = (usesTls ? readTls : readMesh)(environment, context, problems)
  const isLinkerd = config.kind === 'mesh' && config.header === 'l5d-client-id'
  const invalid = describeInvalidIdentities(config, isLinkerd ? 'dns' : 'spiffe')
  if (invalid !== undefined) problems.push(`HOLDFAST_IDENTITY: ${invalid}`)
  return config
}

function readTls(
  environment: Environment,
  { services, identities }: SecurityContext,
  problems: string[],
): TlsConfig {
  const [certFile = '', keyFile = '', caFile = ''] = TLS_VARIABLES.map((name) => environment[name])
  // A PEM value would otherwise appear in the error about a missing file.
  if ([certFile, keyFile, caFile].some((path) => path.includes('-----')))
    problems.push('HOLDFAST_TLS_* must be paths of files, not their contents')
  if (services.length > 1 && !hasServicePlaceholder(certFile)) {
    problems.push(
      `HOLDFAST_TLS_CERT must contain {service}, because this process runs ${services.length} services and each needs its own certificate`,
    )
  }
  const identity = environment['HOLDFAST_IDENTITY'] ?? ''
  return { kind: 'tls', certFile, keyFile, caFile, identity, identities }
}

function readMesh(
  environment: Environment,
  { services, identities }: SecurityContext,
  problems: string[],
): MeshConfig {
  const text = environment['HOLDFAST_MESH_HEADER']?.toLowerCase()
  const header = text === 'l5d-client-id' ? text : 'x-forwarded-client-cert'
  if (text !== header)
    problems.push('HOLDFAST_MESH_HEADER must be x-forwarded-client-cert or l5d-client-id')
  const sidecar = (environment['HOLDFAST_MESH_SIDECAR'] ?? '').split(',').map((each) => each.trim())
  if (sidecar.some((range) => parseAddressRange(range) === undefined || /\/0+$/.test(range))) {
    problems.push(
      'HOLDFAST_MESH_SIDECAR must list the addresses from which the sidecar connects, such as 127.0.0.6',
    )
  }
  if (services.length > 1) {
    problems.push(
      'a sidecar has one identity, so HOLDFAST_SERVICES must select one service in a service mesh',
    )
  }
  const identity = environment['HOLDFAST_IDENTITY'] ?? ''
  return { kind: 'mesh', header, sidecar, identity, identities }
}

/**
 * Checks that the internal ports may be opened. Without protection, this needs explicit permission,
 * development or a test. A loopback address is not enough, because a proxy on the machine can reach it.
 *
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function assertPortsAreProtected(
  {
    security,
    internalHost,
    opensInternalPorts,
  }: {
    readonly security: SecurityConfig
    readonly internalHost: string
    readonly opensInternalPorts: boolean
  },
  nodeEnv: string | undefined,
): void {
  if (!opensInternalPorts || security.kind !== 'plaintext' || security.isAllowed) return
  if (isDevelopmentOrTest(nodeEnv)) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the internal ports on ${internalHost} would accept plain text from unauthenticated callers`,
    fix:
      'Configure mutual TLS (HOLDFAST_TLS_*) or a service mesh (HOLDFAST_MESH_*), ' +
      'as docs/services/mutual-tls.md describes. On your own machine, set NODE_ENV to development or test. ' +
      'To accept the risk, set HOLDFAST_ALLOW_PLAINTEXT=true.',
  })
}
