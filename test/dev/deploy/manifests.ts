/** Reads generated Kubernetes manifests. The types have only the fields that tests use. */
import assert from 'node:assert/strict'
import type { System } from 'holdfast/services'
import { parseAllDocuments } from 'yaml'
import { generateKubernetes, parseSettings } from '../../../packages/dev/src/deploy/index.ts'

type Labels = Readonly<Record<string, string>>

export interface Container {
  readonly command?: readonly string[]
  readonly env: readonly {
    readonly name: string
    readonly value?: string
    readonly valueFrom?: { readonly secretKeyRef: { readonly name: string; readonly key: string } }
  }[]
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[]
  readonly readinessProbe: { readonly httpGet: { readonly path: string; readonly port: string } }
  readonly livenessProbe: Container['readinessProbe']
  readonly lifecycle: { readonly preStop: { readonly sleep: { readonly seconds: number } } }
}

export interface PodTemplate {
  readonly metadata: { readonly labels: Labels }
  readonly spec: {
    readonly containers: readonly [Container]
    readonly volumes: readonly { readonly secret?: { readonly secretName: string } }[]
    readonly terminationGracePeriodSeconds: number
  }
}

interface PolicyPeer {
  readonly podSelector?: { readonly matchLabels: Labels }
  readonly namespaceSelector?: { readonly matchLabels: Labels }
  readonly ipBlock?: { readonly cidr: string }
}

export interface PolicyRule {
  readonly from?: readonly PolicyPeer[]
  readonly to?: readonly PolicyPeer[]
  readonly ports: readonly { readonly port: number }[]
}

interface Specs {
  readonly Deployment: { readonly template: PodTemplate }
  readonly Job: { readonly template: PodTemplate }
  readonly Service: { readonly selector: Labels }
  readonly Certificate: { readonly secretName: string; readonly uris?: readonly string[] }
  readonly NetworkPolicy: {
    readonly podSelector: { readonly matchLabels: Labels }
    readonly policyTypes: readonly string[]
    readonly ingress: readonly PolicyRule[]
    readonly egress: readonly PolicyRule[]
  }
}

export interface Resource<Spec = unknown> {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: { readonly name: string; readonly namespace?: string }
  readonly spec: Spec
}

/** Generates the manifests, and parses them in the order in which they are applied. */
export function manifestsOf(
  system: System,
  settings: object = {},
  folder = '.',
): readonly Resource[] {
  const { files } = generateKubernetes(system, parseSettings(settings, system), folder)
  return Object.values(files).flatMap((text) =>
    parseAllDocuments(text, { version: '1.1' }).map((each): Resource => each.toJS()),
  )
}

export function ofKind<Kind extends keyof Specs>(
  all: readonly Resource[],
  kind: Kind,
): Resource<Specs[Kind]>[] {
  return all.filter((each): each is Resource<Specs[Kind]> => each.kind === kind)
}

/** Returns the pod template of a Deployment. */
export function templateOf(all: readonly Resource[], name: string): PodTemplate {
  const found = ofKind(all, 'Deployment').find(({ metadata }) => metadata.name === name)
  assert.ok(found, `there is a Deployment named ${name}`)
  return found.spec.template
}

export function selects(selector: Labels, { metadata }: PodTemplate): boolean {
  return Object.entries(selector).every(([key, value]) => metadata.labels[key] === value)
}
