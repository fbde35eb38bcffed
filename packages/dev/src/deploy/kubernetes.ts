/**
 * Generates the Kubernetes manifests of a system, in four files that are applied in order
 * (docs/services/containers.md).
 */
import { createHash } from 'node:crypto'
import type { System } from 'holdfast/internal'
import { createCertificates, type Resource } from './certificates.ts'
import { planConnections, POOL_SIZE_DEFAULT, REPLICAS_DEFAULT } from './connection-budget.ts'
import { type GeneratedFiles, headerFor, toYaml } from './generated-files.ts'
import { createPolicies, labelsOf, type Policies, selectorOf } from './network-policies.ts'
import {
  dnsLagSeconds,
  migrationPod,
  migrationSecretOf,
  type Release,
  secretOf,
  servicePod,
} from './pods.ts'
import { listProcessGroups, type ProcessGroup } from './processes.ts'
import type { DeploySettings } from './settings.ts'
import {
  assertUniqueNames,
  listWorkloads,
  PORTS,
  toDnsLabel,
  variableNotes,
  type Workload,
} from './workloads.ts'

const DAY_SECONDS = 86_400

/**
 * Generates the manifests. `folder` is the path from the project's root to `system.ts`.
 *
 * @throws HF_USAGE, HF_CONFIG_INVALID (effect none) if the settings or the names cannot be used.
 */
export function generateKubernetes(
  system: System,
  settings: DeploySettings,
  folder: string,
): GeneratedFiles {
  const label = toDnsLabel(system.name)
  const { namespace = label, clusterDomain = 'cluster.local', image = `${label}:dev` } = settings
  const identity = `spiffe://${clusterDomain}/ns/${namespace}/sa/{service:kebab}`
  const domain = `${namespace}.svc.${clusterDomain}`
  const release = {
    system,
    image,
    folder,
    domain,
    identity,
    hasMetrics: settings.metrics !== undefined,
  }
  const workloads = listWorkloads(system, settings)
  const budget = planConnections(workloads)
  const planned = workloads.map((workload) => ({
    workload,
    poolSize: budget.poolSizes.get(workload) ?? POOL_SIZE_DEFAULT,
    policies: createPolicies(system, settings, workload),
  }))
  const identities = new Map(
    [
      ...workloads.map(({ name }) => name),
      ...workloads.flatMap(({ callers }) => callers.map(toDnsLabel)),
    ].map((name) => [name, identity.replace('{service:kebab}', name)]),
  )
  const format = (resources: readonly Resource[], first: readonly object[] = []): string => {
    assertUniqueNames(resources.map(({ kind, name }) => `${kind}/${name}`))
    const labels = { 'app.kubernetes.io/part-of': label }
    const documents = resources.map(({ apiVersion, kind, name, annotations, ...fields }) => ({
      apiVersion,
      kind,
      metadata: { name, namespace, labels, annotations },
      ...fields,
    }))
    return headerFor('kubernetes') + toYaml([...first, ...documents])
  }
  return {
    files: {
      '1-namespace.yaml': format(planned.flatMap(createAccess), [createNamespace(namespace)]),
      '2-certificates.yaml': format(createCertificates(system, settings, identities)),
      '3-migrations.yaml': format(planned.map((each) => createJob(release, each))),
      '4-services.yaml': format(
        planned.flatMap((each) => [
          ...createServices(system, each),
          ...listProcessGroups(each.workload).flatMap((group) =>
            createDeployment(release, group, each.poolSize),
          ),
        ]),
      ),
    },
    notes: [
      ...workloads.flatMap(describeSecrets),
      ...budget.notes,
      ...describeUnrestricted(planned),
      ...variableNotes(workloads),
      ...(settings.image === undefined
        ? [`The image is ${image}. Pass --image to name a release.`]
        : []),
    ],
  }
}

interface Planned {
  readonly workload: Workload
  readonly poolSize: number
  readonly policies: Policies
}

function createNamespace(name: string): object {
  const labels = {
    'pod-security.kubernetes.io/enforce': 'restricted',
    'pod-security.kubernetes.io/warn': 'restricted',
  }
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } }
}

function createAccess({ workload: { name, settings }, policies }: Planned): readonly Resource[] {
  const policy = { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' }
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', name, automountServiceAccountToken: false },
    { ...policy, name, spec: policies.service },
    ...(settings.workers ? [{ ...policy, name: `${name}-workers`, spec: policies.worker }] : []),
    { ...policy, name: `${name}-migrate`, spec: policies.migration },
  ]
}

/** A Job's template cannot be changed, so each different template gets a name of its own. */
function createJob(release: Release, { workload, poolSize }: Planned): Resource {
  const template = migrationPod(release, workload, poolSize)
  const hash = createHash('sha256').update(JSON.stringify(template)).digest('hex').slice(0, 10)
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    name: `${workload.name}-migrate-${hash}`,
    // A concurrent index build may take a day.
    spec: {
      backoffLimit: 3,
      activeDeadlineSeconds: DAY_SECONDS,
      ttlSecondsAfterFinished: DAY_SECONDS,
      template,
    },
  }
}

function createServices(system: System, { workload }: Planned): readonly Resource[] {
  const { name, routes, callers } = workload
  const selector = selectorOf(system, name, 'service')
  const kind = { apiVersion: 'v1', kind: 'Service' }
  const publicService = {
    ...kind,
    name,
    annotations: { 'holdfast/routes': routes.join(', ') },
    spec: { selector, ports: [{ name: 'public', port: 80, targetPort: 'public' }] },
  }
  // It is headless, so that callers see each instance and can balance, retry and hedge across them.
  const internalService = {
    ...kind,
    name: `${name}-internal`,
    spec: { clusterIP: 'None', selector, ports: [{ name: 'internal', port: PORTS.internal }] },
  }
  return [
    ...(routes.length > 0 ? [publicService] : []),
    ...(callers.length > 0 ? [internalService] : []),
  ]
}

function createDeployment(
  release: Release,
  group: ProcessGroup,
  poolSize: number,
): readonly Resource[] {
  const { name } = group
  const { settings } = group.workload
  const selector = { matchLabels: labelsOf(release.system, group) }
  const spec = {
    replicas: settings.replicas ?? REPLICAS_DEFAULT,
    selector,
    strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } },
    // Callers must know the address of a new pod before an old one stops.
    minReadySeconds: dnsLagSeconds(group),
    template: servicePod(release, group, poolSize),
  }
  const budget = { selector, maxUnavailable: 1, unhealthyPodEvictionPolicy: 'AlwaysAllow' }
  return [
    { apiVersion: 'apps/v1', kind: 'Deployment', name, spec },
    { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', name, spec: budget },
  ]
}

function describeSecrets(workload: Workload): readonly string[] {
  const { databaseVariables, secrets, optionalSecrets } = workload
  const keys = [
    ...databaseVariables,
    ...secrets,
    ...optionalSecrets.map((each) => `${each} (optional)`),
  ]
  const [own, migration] = [secretOf(workload), migrationSecretOf(workload)]
  return [
    `The Secret ${own} needs ${keys.join(', ')}.`,
    ...(migration === own
      ? []
      : [`The Secret ${migration} needs ${databaseVariables.join(', ')}.`]),
  ]
}

function describeUnrestricted(planned: readonly Planned[]): readonly string[] {
  const names = [...new Set(planned.flatMap(({ policies }) => policies.unrestricted))].toSorted()
  return names.length === 0
    ? []
    : [
        `The network policies limit only the port for: ${names.join(', ')}. Give these settings \`cidrs\` or a \`namespace\`.`,
      ]
}
