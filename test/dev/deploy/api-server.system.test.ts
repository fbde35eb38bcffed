/** Applies the generated manifests to a real Kubernetes API server. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import marketSettings from '../../../examples/market/holdfast.deploy.json' with { type: 'json' }
import { market } from '../../../examples/market/system.ts'
import {
  type KubernetesServer,
  type Manifest,
  startKubernetes,
} from '../../support/kubernetes-server.ts'
import { manifestsOf, ofKind, type PodTemplate, type Resource, templateOf } from './manifests.ts'
import { shop } from './project/system.ts'

let server: KubernetesServer
before(async () => {
  server = await startKubernetes()
})
after(() => server[Symbol.asyncDispose]())

/** cert-manager is not available, so the server cannot validate its resources. */
async function applyAll(all: readonly Manifest[]): Promise<void> {
  for (const manifest of all.filter(({ apiVersion }) => !apiVersion.startsWith('cert-manager'))) {
    const { status, body, warnings } = await server.apply(manifest)
    assert.ok(status === 200 || status === 201, body)
    assert.deepEqual(warnings, [])
  }
}

function toPod(
  { name, namespace }: Manifest['metadata'],
  { metadata, spec }: PodTemplate,
): Manifest {
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { ...metadata, name, namespace }, spec }
  return pod
}

/** Pod security only warns about a Deployment or a Job. It is enforced when their pods are created. */
function podsOf(all: readonly Resource[]): readonly Manifest[] {
  const workloads = [...ofKind(all, 'Deployment'), ...ofKind(all, 'Job')]
  return workloads.map(({ metadata, spec }) => toPod(metadata, spec.template))
}

test('the manifests and their pods are accepted at the restricted level, without warnings', async () => {
  const all = manifestsOf(market, marketSettings)
  assert.equal(podsOf(all).length, 12)
  await applyAll([...all, ...podsOf(all)])
})

test('a second release can be applied over the first', async () => {
  const settings = { namespace: 'releases', broker: { kind: 'redis', podLabels: { app: 'redis' } } }
  await applyAll(manifestsOf(shop, { ...settings, image: 'shop:1' }))
  await applyAll(manifestsOf(shop, { ...settings, image: 'shop:2' }))
})

test('the generated namespace refuses a privileged pod, and the server an unknown field', async () => {
  const all = manifestsOf(shop)
  await applyAll(all)
  const template = templateOf(all, 'orders')
  const applyWith = (change: object) => {
    const containers = [{ ...template.spec.containers[0], ...change }] as const
    const changed = { ...template, spec: { ...template.spec, containers } }
    return server.apply(toPod({ name: 'changed', namespace: 'shop' }, changed))
  }
  const refused = await applyWith({ securityContext: {} })
  assert.equal(refused.status, 403)
  assert.match(refused.body, /violates PodSecurity \\"restricted:latest\\"/)
  assert.match((await applyWith({ readynessProbe: {} })).body, /readynessProbe.*not declared/)
  assert.equal((await applyWith({})).status, 201)
})
