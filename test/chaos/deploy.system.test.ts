/**
 * Runs the containers of the generated files as plain processes, each with its generated command
 * and environment and a loopback address of its own, on PostgreSQL and with mutual TLS.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomInt, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { market } from '../../examples/market/system.ts'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import { generateCompose } from '../../packages/dev/src/deploy/index.ts'
import {
  manifestsOf,
  ofKind,
  type PodTemplate,
  selects,
  templateOf,
} from '../dev/deploy/manifests.ts'
import { shop } from '../dev/deploy/project/system.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { resolveCompose } from '../support/docker-compose.ts'
import { eventually } from '../support/eventually.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'
import { createCa, issueFor } from '../support/test-pki.ts'

type Variables = Readonly<Record<string, string>>

const FOLDER = 'test/dev/deploy/project'
const NAMES = ['orders', 'stock-levels']
const SETTINGS = {
  environment: { HOLDFAST_SHUTDOWN_DELAY_MS: '0', HOLDFAST_PUBLIC_TIMEOUT_MS: '30000' },
}

const directory = mkdtempDisposableSync(join(tmpdir(), 'holdfast-deploy-'))
const children: ChildProcess[] = []
after(() => {
  for (const child of children) child.kill('SIGKILL')
  directory.remove()
})

// Every container uses the same ports, so tests that run at the same time need different addresses.
const subnet = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`
const addressOf = (name: string): string => `${subnet}.${NAMES.indexOf(name) + 1}`

interface Container {
  readonly child: ChildProcess
  /** Resolves with the output if the process exits with 0, and rejects otherwise. */
  readonly exited: Promise<string>
}

function run(command: readonly string[] | null | undefined, env: Variables): Container {
  const args = (command ?? ['node', `${FOLDER}/main.ts`])
    .slice(1)
    .map((each) => each.replace('node_modules/holdfast/bin/holdfast.js', 'src/cli/main.ts'))
  const flags = [...NODE_FLAGS, '--import=./test/dev/deploy/container-network.ts']
  const child = spawn(process.execPath, [...flags, ...args], { env: { ...COMPILE_CACHE, ...env } })
  children.push(child)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  const exited = once(child, 'close').then(([code]) => (code === 0 ? output : assert.fail(output)))
  return { child, exited }
}

async function statusOf(url: string): Promise<number | undefined> {
  return (await fetch(url).catch(() => undefined))?.status
}

/** Waits for the probes, checks that a call and an event get through, and stops the services. */
async function assertWorks(
  services: readonly Container[],
  probes: readonly string[],
): Promise<void> {
  const exited = Promise.all(services.map((each) => each.exited))
  const passes = async (): Promise<boolean> =>
    (await Promise.all(probes.map(statusOf))).every((status) => status === 200)
  await Promise.race([eventually(passes, 'the probes pass'), exited])
  const last = await eventually(async () => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' } }
    const body = JSON.stringify({ id: randomUUID() })
    const response = await fetch(`http://${addressOf('orders')}:4000/orders`, { ...request, body })
    const text = await response.text()
    return (response.status !== 200 || text !== '{"shipped":0}') && { response, text }
  }, 'a call sees the effect of an event')
  assert.equal(last.response.status, 200, last.text)
  await assert.rejects(fetch(`http://${addressOf('stock-levels')}:4001/livez`), 'it needs TLS')
  for (const { child } of services) child.kill('SIGTERM')
  for (const output of await exited) assert.match(output, /migrations applied: none/)
}

test('the jobs and deployments migrate and start services that reach each other', async () => {
  const all = manifestsOf(shop, SETTINGS, FOLDER)
  const secrets: Variables = {
    'orders-secrets/DATABASE_URL_ORDERS': await freshPostgresUrl(),
    'stock-levels-secrets/DATABASE_URL_STOCK_LEVELS': await freshPostgresUrl(),
  }
  const ca = await createCa()
  const issued = ofKind(all, 'Certificate').map(async ({ metadata, spec }) => {
    const { cert, key } = await issueFor(metadata.name, ca, { uris: spec.uris ?? [] })
    mkdirSync(join(directory.path, spec.secretName))
    for (const [file, text] of Object.entries({
      'tls.crt': cert,
      'tls.key': key,
      'ca.crt': ca.cert,
    }))
      writeFileSync(join(directory.path, spec.secretName, file), text)
  })
  await Promise.all(issued)
  const hosts = ofKind(all, 'Service').map(({ metadata, spec }) => [
    `${metadata.name}.${metadata.namespace}.svc.cluster.local`,
    addressOf(NAMES.find((name) => selects(spec.selector, templateOf(all, name))) ?? ''),
  ])
  const start = ({ spec }: PodTemplate, address = ''): Container => {
    const [{ command, env }] = spec.containers
    const volume = join(
      directory.path,
      spec.volumes.find(({ secret }) => secret)?.secret?.secretName ?? '',
    )
    const variables = env.map(({ name, value, valueFrom }) => [
      name,
      value?.replace(/^\/tls/, volume) ??
        secrets[`${valueFrom?.secretKeyRef.name}/${valueFrom?.secretKeyRef.key}`],
    ])
    const network = {
      CONTAINER_ADDRESS: address,
      CONTAINER_HOSTS: JSON.stringify(Object.fromEntries(hosts)),
    }
    return run(command, { ...Object.fromEntries(variables), ...network })
  }
  await Promise.all(ofKind(all, 'Job').map(({ spec }) => start(spec.template).exited))
  const probes = NAMES.flatMap((name) => {
    const [{ ports, livenessProbe, readinessProbe }] = templateOf(all, name).spec.containers
    return [livenessProbe, readinessProbe].map(
      ({ httpGet: { path, port } }) =>
        `http://${addressOf(name)}:${ports.find((each) => each.name === port)?.containerPort}${path}`,
    )
  })
  await assertWorks(
    NAMES.map((name) => start(templateOf(all, name), addressOf(name))),
    probes,
  )
})

test('so do the containers of the Compose file, as Docker Compose resolves it', async () => {
  await ensureCertificates(directory.path, ['orders', 'stockLevels'])
  const { files } = generateCompose(shop, SETTINGS, FOLDER)
  const variables = { POSTGRES_PASSWORD: 'p1', HOLDFAST_CERTS: join(directory.path, 'certs') }
  const project = resolveCompose(files['compose.yaml'] ?? '', variables)
  const server = await freshPostgresUrl()
  const hosts = JSON.stringify(Object.fromEntries(NAMES.map((name) => [name, addressOf(name)])))
  const start = (name: string): Container => {
    const { command, environment, secrets = [] } = project.services[name] ?? assert.fail(name)
    assert.equal(environment['DATABASE_URL'], 'postgres://postgres:p1@postgres:5432/postgres')
    const mounted = new Map(
      secrets.map(({ source, target }) => [target, project.secrets[source]?.file]),
    )
    const entries = Object.entries(environment).map(([key, value]) => [
      key,
      mounted.get(value) ?? value,
    ])
    const network = { CONTAINER_ADDRESS: addressOf(name), CONTAINER_HOSTS: hosts }
    return run(command, { ...Object.fromEntries(entries), ...network, DATABASE_URL: server })
  }
  await Promise.all(NAMES.map((name) => start(`${name}-migrate`).exited))
  const probes = NAMES.map((name) => {
    const url = /http:[^']+/.exec(project.services[name]?.healthcheck?.test.join(' ') ?? '')
    return String(url).replace('127.0.0.1', addressOf(name))
  })
  await assertWorks(NAMES.map(start), probes)
})

test("Docker Compose accepts the market's file only if its secrets are set", () => {
  const text =
    generateCompose(market, { broker: { kind: 'redis' } }, '.').files['compose.yaml'] ?? ''
  const variables = { POSTGRES_PASSWORD: 'p1', HOLDFAST_URL_PROVIDER: 'https://provider.test' }
  assert.throws(() => resolveCompose(text, variables), /HOLDFAST_REDIS_URL/)
  const { services } = resolveCompose(text, { ...variables, HOLDFAST_REDIS_URL: 'redis://cache' })
  assert.equal(Object.keys(services).length, 13)
})
