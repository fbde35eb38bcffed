/**
 * Generates the network policies of a system.
 *
 * Invariants:
 *   pods-reach-only-declared-edges: A pod reaches another service's internal port only over a declared edge. Both ends
 *     check it.
 *   rules-name-their-ports: Every rule names its ports.
 *   migration-pods-are-isolated: A migration reaches only DNS and its database, and nothing reaches it.
 */
import type { System } from 'holdfast/internal'
import type { ProcessGroup } from './processes.ts'
import type { DeploySettings, Peer } from './settings.ts'
import { PORTS, toDnsLabel, urlVariable, type Workload } from './workloads.ts'

type Labels = Readonly<Record<string, string>>
type Component = 'service' | 'worker' | 'migration'

/** What one rule allows. `setting` names the setting that can narrow it to a location. */
interface Rule {
  readonly peer: Peer | undefined
  readonly port: number
  readonly setting?: string
}

/** A URL in a secret or in the code is not visible here, and is assumed to use HTTPS. */
const UNKNOWN_URL = 'https://unknown'

const CLUSTER_DNS: Peer = { namespace: 'kube-system', podLabels: { 'k8s-app': 'kube-dns' } }
const DNS_PORTS = ['UDP', 'TCP'].map((protocol) => ({ protocol, port: 53 }))
const DEFAULT_PORTS = {
  postgres: 5_432,
  kafka: 9_092,
  redis: 6_379,
  https: 443,
  http: 80,
} as const

/** Returns the labels that select the pods of a service, of its workers or of its migration. */
export function selectorOf(system: System, name: string, component: Component): Labels {
  return {
    'app.kubernetes.io/name': name,
    'app.kubernetes.io/part-of': toDnsLabel(system.name),
    'app.kubernetes.io/component': component,
  }
}

/** Returns the labels of one Deployment's pods. No Service selects those of a worker. */
export function labelsOf(system: System, { name, isWorker, workload }: ProcessGroup): Labels {
  return isWorker
    ? { ...selectorOf(system, workload.name, 'worker'), 'app.kubernetes.io/instance': name }
    : selectorOf(system, name, 'service')
}

/** The specs of a workload's policies, and the settings whose rules allow any address. */
export interface Policies {
  readonly service: object
  readonly worker: object
  readonly migration: object
  readonly unrestricted: readonly string[]
}

/** Creates the policies of a workload. */
export function createPolicies(
  system: System,
  settings: DeploySettings,
  workload: Workload,
): Policies {
  const { database } = workload.settings
  const databaseRule = { peer: database, port: DEFAULT_PORTS.postgres, setting: 'database' }
  const dns = { to: toPeers(settings.dns ?? CLUSTER_DNS), ports: DNS_PORTS }
  const spec = (component: Component, from: readonly Rule[], to: readonly Rule[]): object => ({
    podSelector: { matchLabels: selectorOf(system, workload.name, component) },
    policyTypes: ['Ingress', 'Egress'],
    ingress: from.map((rule) => ({ from: toPeers(rule.peer), ports: toPorts(rule) })),
    egress: [dns, ...to.map((rule) => ({ to: toPeers(rule.peer), ports: toPorts(rule) }))],
  })
  const ingress = listIngress(system, settings, workload)
  const egress = [databaseRule, ...listEgress(system, settings, workload)]
  return {
    service: spec('service', ingress, egress),
    worker: spec('worker', listOperatorIngress(settings, workload), egress),
    migration: spec('migration', [], [databaseRule]),
    unrestricted: [...ingress, ...egress].flatMap(({ peer, setting }) =>
      toPeers(peer) === undefined ? (setting ?? []) : [],
    ),
  }
}

function listIngress(
  system: System,
  settings: DeploySettings,
  workload: Workload,
): readonly Rule[] {
  const { ingress, clients, services } = settings
  const callerOf = (name: string): Peer => {
    const label = toDnsLabel(name)
    if (system.services.some((each) => each.name === name))
      return { podLabels: selectorOf(system, label, 'service') }
    const located = clients?.[name]
    return toPeers(located) === undefined
      ? { podLabels: { 'app.kubernetes.io/name': label } }
      : { ...located }
  }
  return [
    ...workload.callers.map((name) => ({ peer: callerOf(name), port: PORTS.internal })),
    ...workload.callers
      .filter((name) => services?.[name]?.workers !== undefined)
      .map((name) => ({
        peer: { podLabels: selectorOf(system, toDnsLabel(name), 'worker') },
        port: PORTS.internal,
      })),
    ...(workload.routes.length > 0
      ? [{ peer: ingress, port: PORTS.public, setting: 'ingress' }]
      : []),
    ...listOperatorIngress(settings, workload),
  ]
}

function listOperatorIngress({ metrics }: DeploySettings, workload: Workload): readonly Rule[] {
  return [
    ...(metrics === undefined ? [] : [{ peer: metrics, port: PORTS.metrics, setting: 'metrics' }]),
    ...extraRules(workload.settings.extraIngress),
  ]
}

function listEgress(system: System, settings: DeploySettings, workload: Workload): readonly Rule[] {
  const { service, callees, providers, usesBroker, secrets } = workload
  const { environment = {} } = workload.settings
  const { broker, telemetry, jwks, etcd, external, proxy } = settings
  const urlsIn = (variables: RegExp): readonly string[] =>
    [...Object.keys(environment), ...secrets]
      .filter((name) => variables.test(name))
      .map((name) => environment[name] ?? UNKNOWN_URL)
  const collectors = urlsIn(/^OTEL_EXPORTER_OTLP_\w*ENDPOINT$/)
  const proxies = providers.length > 0 ? urlsIn(/^HTTPS?_PROXY$/i) : []
  const hasJwt = service.authenticators.some(({ kind, hmac }) => kind === 'jwt' && !hmac)
  const hasEtcd = 'HOLDFAST_ETCD_URL' in environment || secrets.includes('HOLDFAST_ETCD_URL')
  return [
    ...callees.map((name) => ({
      peer: { podLabels: selectorOf(system, toDnsLabel(name), 'service') },
      port: PORTS.internal,
    })),
    ...(usesBroker && broker
      ? [{ peer: broker, port: DEFAULT_PORTS[broker.kind], setting: 'broker' }]
      : []),
    ...providers.flatMap((name) =>
      rulesForUrls(`external.${name}`, external?.[name], environment[urlVariable(name)]),
    ),
    ...rulesForUrls('proxy', proxy, proxies.join(',')),
    ...(collectors.length > 0 || telemetry
      ? rulesForUrls('telemetry', telemetry, collectors.join(',') || undefined)
      : []),
    ...(hasJwt ? rulesForUrls('jwks', jwks, environment['HOLDFAST_JWT_JWKS']) : []),
    ...(hasEtcd && service.leaders.length > 0
      ? rulesForUrls('etcd', etcd, environment['HOLDFAST_ETCD_URL'])
      : []),
    ...extraRules(workload.settings.extraEgress),
  ]
}

function extraRules(peers: readonly Peer[] = []): readonly Rule[] {
  return peers.flatMap((peer) => (peer.port === undefined ? [] : { peer, port: peer.port }))
}

/** Returns the ports of comma-separated URLs. Other text, such as a key set in JSON, has none. */
function portsOf(urls: string): readonly number[] {
  const ports = urls.split(',').flatMap((text) => {
    const url = URL.parse(text.trim())
    if (url === null) return []
    return Number(url.port || DEFAULT_PORTS[url.protocol === 'https:' ? 'https' : 'http'])
  })
  return [...new Set(ports)]
}

function toPorts({ peer, port }: Rule): readonly object[] {
  return [{ protocol: 'TCP', port: peer?.port ?? port }]
}

/** Returns `undefined` for any address. */
function toPeers({ cidrs = [], namespace, podLabels }: Peer = {}): readonly object[] | undefined {
  const pods = {
    ...(namespace && {
      namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': namespace } },
    }),
    ...(podLabels && { podSelector: { matchLabels: podLabels } }),
  }
  const peers = [
    ...cidrs.map((cidr) => ({ ipBlock: { cidr } })),
    ...(namespace || podLabels ? [pods] : []),
  ]
  return peers.length === 0 ? undefined : peers
}

/** Returns a rule for each port of the comma-separated URLs. */
function rulesForUrls(setting: string, peer: Peer | undefined, urls = UNKNOWN_URL): Rule[] {
  return portsOf(urls).map((port) => ({ peer, port, setting }))
}
