/**
 * Generates the HTTPRoutes that send each public route to its Service of `kubernetes.ts`.
 *
 * @see https://gateway-api.sigs.k8s.io/reference/spec/#httproute
 */
import { HoldfastError, isStreamed, type System } from 'holdfast/internal'
import { headerFor, toYaml } from './generated-files.ts'
import { listProxyPaths, overlapOf, type ProxyPath } from './proxy-paths.ts'
import type { DeploySettings } from './settings.ts'
import { toDnsLabel } from './workloads.ts'

/** Where the routes attach. */
export interface HttpRouteOptions {
  /** `NAME` or `NAMESPACE/NAME`. */
  readonly gateway: string
  /** @defaultValue the host names of the Gateway */
  readonly hostname?: readonly string[]
}

/** The limit for one rule since version 1.2 of the Gateway API. */
const MATCHES_MAX = 64

/** Returns the manifests as YAML. @throws HF_USAGE (effect none) */
export function generateHttpRoutes(
  system: System,
  settings: DeploySettings,
  { gateway, hostname }: HttpRouteOptions,
): string {
  const label = toDnsLabel(system.name)
  const metadata = {
    namespace: settings.namespace ?? label,
    labels: { 'app.kubernetes.io/part-of': label },
  }
  const attachment = { parentRefs: [parseGateway(gateway)], hostnames: hostname }
  const paths = listProxyPaths(system)
  assertOrderIsIrrelevant(paths.filter(({ pattern }) => pattern !== undefined))
  const documents = system.services.flatMap((service) => {
    const name = toDnsLabel(service.name)
    const all = paths.flatMap((path) => matchesOf(path, service.name))
    // A gateway's default timeout would cut streams off. The service has its own limits.
    const hasStreams = Object.values(service.contract['~contract'].operations).some(isStreamed)
    const timeouts = hasStreams ? { request: '0s' } : undefined
    return Array.from({ length: Math.ceil(all.length / MATCHES_MAX) }, (_, index) => {
      const matches = all.slice(index * MATCHES_MAX, (index + 1) * MATCHES_MAX)
      return {
        apiVersion: 'gateway.networking.k8s.io/v1',
        kind: 'HTTPRoute',
        metadata: { name: `${name}-${index + 1}`, ...metadata },
        spec: { ...attachment, rules: [{ matches, timeouts, backendRefs: [{ name, port: 80 }] }] },
      }
    })
  })
  return headerFor('gateway-api') + toYaml(documents)
}

/** A match with a method takes precedence over one without. */
function matchesOf(
  { shape, pattern, service, exceptions }: ProxyPath,
  name: string,
): readonly object[] {
  const path =
    pattern === undefined
      ? { type: 'Exact', value: shape }
      : { type: 'RegularExpression', value: `${pattern}$` }
  if (service === name) return [{ path }]
  return [...exceptions].filter(([, each]) => each === name).map(([method]) => ({ path, method }))
}

/** The Gateway API leaves the precedence among regular expressions to each implementation. */
function assertOrderIsIrrelevant(paths: readonly ProxyPath[]): void {
  for (const one of paths) {
    const other = paths.find(
      (each) => overlapOf(one.shape, each.shape) !== undefined && !hasSameServices(one, each),
    )
    if (other === undefined) continue
    throw new HoldfastError('HF_USAGE', {
      detail: `${one.shape} and ${other.shape} overlap and have different services, and the Gateway API does not define which one wins`,
      fix: 'Change one of the routes, so that no path matches both.',
    })
  }
}

function hasSameServices(one: ProxyPath, other: ProxyPath): boolean {
  const methods = [...one.exceptions.keys(), ...other.exceptions.keys()]
  return (
    one.service === other.service &&
    methods.every((each) => one.exceptions.get(each) === other.exceptions.get(each))
  )
}

function parseGateway(text: string): object {
  const [, namespace, name] = /^(?:([a-z\d-]+)\/)?([a-z\d.-]+)$/.exec(text) ?? []
  if (name !== undefined) return { name, namespace }
  throw new HoldfastError('HF_USAGE', {
    detail: `--gateway must be NAME or NAMESPACE/NAME in lowercase, not '${text}'`,
  })
}
