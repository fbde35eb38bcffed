/** Tests what `holdfast export docker`, `compose` and `kubernetes` derive, without any server. */
import assert from 'node:assert/strict'
import { execSync } from 'node:child_process'
import {
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, matchesGlob } from 'node:path'
import { test } from 'node:test'
import { client, system } from 'holdfast/services'
import marketSettings from '../../../examples/market/holdfast.deploy.json' with { type: 'json' }
import { market } from '../../../examples/market/system.ts'
import { shop as withWebhook } from '../../../examples/mount/system.ts'
import {
  generateCompose,
  generateDockerfile,
  generateKubernetes,
} from '../../../packages/dev/src/deploy/index.ts'
import { runCli } from '../../support/command-line.ts'
import { hotel } from '../testing/system.ts'
import {
  manifestsOf,
  ofKind,
  type PolicyRule,
  type Resource,
  selects,
  templateOf,
} from './manifests.ts'
import { shop } from './project/system.ts'

const DNS = 'kube-system/kube-dns:53,53'

/** Describes each policy by the workloads that its selectors really match. */
function describePolicies(
  all: readonly Resource[],
): Record<string, { in: string[]; out: string[] }> {
  const workloads = [...ofKind(all, 'Deployment'), ...ofKind(all, 'Job')]
  const matching = (selector: Readonly<Record<string, string>>): string =>
    workloads
      .filter(({ spec }) => selects(selector, spec.template))
      .map(({ metadata }) => metadata.name.replace(/-\w{10}$/, ''))
      .join('+') || Object.values(selector).join()
  const describe = ({ from, to, ports }: PolicyRule): string => {
    const peers = (from ?? to)?.map(({ ipBlock, namespaceSelector, podSelector }) =>
      [
        ipBlock?.cidr,
        namespaceSelector && matching(namespaceSelector.matchLabels),
        podSelector && matching(podSelector.matchLabels),
      ]
        .filter(Boolean)
        .join('/'),
    )
    return `${peers?.join('+') ?? 'any'}:${ports.map(({ port }) => port).join()}`
  }
  return Object.fromEntries(
    ofKind(all, 'NetworkPolicy').map(({ spec }) => {
      assert.deepEqual(spec.policyTypes, ['Ingress', 'Egress'])
      const rules = { in: spec.ingress.map(describe), out: spec.egress.map(describe) }
      return [matching(spec.podSelector.matchLabels), rules]
    }),
  )
}

function variablesOf(all: readonly Resource[], name: string): Record<string, string> {
  const [{ env }] = templateOf(all, name).spec.containers
  return Object.fromEntries(
    env.map((each) => [each.name, each.value ?? `from ${each.valueFrom?.secretKeyRef.name}`]),
  )
}

test('the network policies of the market allow its edges and its infrastructure, and nothing else', () => {
  const [database, provider] = ['10.20.0.0/24:5432', '203.0.113.0/24:443']
  const service = (callers: string[], callees: string[]): object => ({
    in: [...callers, 'gateway:4000', 'monitoring:9464'],
    out: [DNS, database, ...callees, 'monitoring:4318', 'any:443'],
  })
  const migrations = market.services.map(({ name }) => [
    `${name}-migrate`,
    { in: [], out: [DNS, database] },
  ])
  assert.deepEqual(describePolicies(manifestsOf(market, marketSettings)), {
    orders: service([], ['cart:4001', 'inventory:4001', 'ledger:4001', 'payments:4001']),
    cart: service(['orders:4001'], []),
    inventory: service(['orders:4001'], []),
    ledger: service(['orders:4001'], [provider]),
    payments: service(['orders:4001'], [provider]),
    profiles: service([], []),
    ...Object.fromEntries(migrations),
  })
})

test('with a broker, event edges lead to the broker instead of the subscriber', () => {
  const settings = { broker: { kind: 'redis', namespace: 'redis' }, jwks: { namespace: 'login' } }
  const all = manifestsOf(market, settings)
  const { orders, cart, profiles } = describePolicies(all)
  const edges = ['inventory:4001', 'payments:4001', 'redis:6379']
  assert.deepEqual(orders?.out, [DNS, 'any:5432', ...edges, 'login:443'])
  assert.deepEqual(cart, { in: ['any:4000'], out: [DNS, 'any:5432', 'redis:6379', 'login:443'] })
  assert.deepEqual(profiles?.out, [DNS, 'any:5432', 'login:443'])
  assert.equal(variablesOf(all, 'cart')['HOLDFAST_REDIS_URL'], 'from cart-secrets')
})

test('a service that calls a provider can reach its port and the proxy', () => {
  const { payments, profiles } = describePolicies(
    manifestsOf(market, {
      environment: { HOLDFAST_URL_PROVIDER: 'https://a.test:8443', https_proxy: 'http://p:3128' },
      external: { provider: { namespace: 'bank' } },
      proxy: { namespace: 'squid' },
    }),
  )
  assert.deepEqual(payments?.out.slice(2), ['bank:8443', 'squid:3128', 'any:443'])
  assert.deepEqual(profiles?.out.slice(2), ['any:443'])
})

test('a declared client gets a certificate and reaches only the service that it calls', () => {
  const reports = client('reports', { uses: shop.services.flatMap(({ uses }) => uses) })
  const withClient = system('shop', { services: shop.services, clients: [reports] })
  const all = manifestsOf(withClient, { clients: { reports: { namespace: 'bi' } } })
  assert.deepEqual(describePolicies(all)['stock-levels']?.in, ['orders:4001', 'bi:4001'])
  assert.deepEqual(describePolicies(all)['orders']?.in, ['any:4000'])
  assert.ok(ofKind(all, 'Certificate').some(({ spec }) => spec.secretName === 'reports-tls'))
})

test('the order of the services changes nothing', () => {
  const reversed = system('market', {
    services: market.services.toReversed(),
    external: market.external,
  })
  assert.deepEqual(manifestsOf(reversed), manifestsOf(market))
  assert.deepEqual(generateCompose(reversed, {}, '.'), generateCompose(market, {}, '.'))
})

const grace = (name: string, environment = {}): number =>
  templateOf(manifestsOf(shop, { environment }), name).spec.terminationGracePeriodSeconds

const poolSize = (maxConnections: number, services = {}): string | undefined =>
  variablesOf(manifestsOf(shop, { database: { maxConnections }, services }), 'orders')[
    'HOLDFAST_DB_POOL_SIZE'
  ]

test('the grace period covers the delay, the deadlines and the deliveries', () => {
  // preStop, shutdown delay, public timeout or incoming deadline, event delivery, margin
  assert.equal(grace('orders'), 5 + 12 + 5 + 20 + 10)
  assert.equal(grace('stock-levels'), 35 + 12 + 20 + 20 + 10)
  const slow = { HOLDFAST_SHUTDOWN_DELAY_MS: '30000', HOLDFAST_PUBLIC_TIMEOUT_MS: '60000' }
  assert.equal(grace('orders', slow), 5 + 30 + 60 + 20 + 10)
})

test('a pod with callers keeps serving until its address has left their DNS caches', () => {
  const delays = ['orders', 'stock-levels'].map(
    (name) =>
      templateOf(manifestsOf(shop), name).spec.containers[0].lifecycle.preStop.sleep.seconds,
  )
  assert.deepEqual(delays, [5, 35])
})

test('pools fit the connection limit while every replica is being replaced', () => {
  // Two services with four pods each, and one connection besides the pool. The subscriber has a second.
  assert.deepEqual(
    [92, 91, 28].map((max) => poolSize(max)),
    ['10', '9', '2'],
  )
  assert.throws(() => poolSize(27), /can open 28 database connections during a rollout/)
  assert.equal(poolSize(48, { stockLevels: { database: { cidrs: ['10.1.0.0/24'] } } }), '10')
  assert.equal(poolSize(48, { stockLevels: { replicas: 1, poolSize: 2 } }), '9')
})

test('secrets appear only as references', () => {
  const all = manifestsOf(withWebhook, {
    secrets: ['MAIL_KEY'],
    database: { separateMigrationRole: true },
  })
  const references = Object.entries(variablesOf(all, 'orders')).filter(
    ([, value]) => value === 'from orders-secrets',
  )
  assert.deepEqual(
    references.map(([name]) => name),
    ['DATABASE_URL_ORDERS', 'HOLDFAST_WEBHOOK_SECRET_ORDERS_PAID', 'MAIL_KEY'],
  )
  assert.match(JSON.stringify(ofKind(all, 'Job')), /"orders-migration","key":"DATABASE_URL_ORDERS"/)
  assert.equal(
    variablesOf(manifestsOf(market), 'cart')['DATABASE_URL_CART__B'],
    'from cart-secrets',
  )
  const { A, B } = variablesOf(manifestsOf(shop, { environment: { A: '$(B)', B: 'no' } }), 'orders')
  assert.deepEqual([A, B], ['$$(B)', 'no'])
})

test("the notes say that a dependency's variables must be listed", () => {
  for (const generate of [generateCompose, generateKubernetes])
    assert.match(generate(hotel, {}, '.').notes.join(), /lodging has the dependencies greeting/)
})

test('invalid settings are reported by name, without their values', () => {
  for (const [settings, expected] of [
    [[], /the file must be an object/],
    [{ replica: 2 }, /replica is unknown \(valid: replicas,/],
    [{ services: { stock: {} } }, /services.stock is unknown \(valid: stockLevels, orders\)/],
    [{ replicas: 0, database: { cidrs: ['10.0.0.1'] } }, /replicas must be.*cidrs\[0\] must be/],
    [{ extraEgress: [{ namespace: 'mail' }] }, /extraEgress\[0\].port is required/],
    [{ environment: { MAIL_KEY: 'hunter2' } }, /MAIL_KEY looks like a secret/],
    [{ environment: { HOLDFAST_CREDENTIALS_A: 'hunter2' } }, /looks like a secret/],
    [{ environment: { MAIL: 'smtp://a:hunter2@b' } }, /MAIL looks like a secret/],
    [{ environment: { HOLDFAST_ALLOW_PLAINTEXT: 'true' } }, /remove HOLDFAST_ALLOW_PLAINTEXT/],
    [{ secrets: ['HOLDFAST_REDIS_URL_ORDERS'] }, /remove HOLDFAST_REDIS_URL_ORDERS/],
    [{ environment: { HOLDFAST_SHUTDOWN_DELAY_MS: 'soon' } }, /expected a number/],
  ] as const) {
    assert.throws(
      () => manifestsOf(shop, settings),
      ({ message }: Error) => expected.test(message) && !message.includes('hunter2'),
    )
  }
  assert.throws(() => manifestsOf(system('my shop', { services: [] })), /DNS label/)
})

function projectWith(ignoreFile: string | undefined): (path: string) => string | undefined {
  return (path) => (path === '.dockerignore' ? ignoreFile : '{ "packageManager": "npm@11.0.0" }')
}

function ignoreFileAfter(existing?: string): string {
  return generateDockerfile(projectWith(existing), 'main.ts').files['.dockerignore'] ?? ''
}

test(".dockerignore excludes files that usually hold secrets, and keeps the user's patterns", () => {
  const fresh = ignoreFileAfter()
  const isCopied = (path: string): boolean =>
    !fresh.split('\n').some((pattern) => matchesGlob(path, pattern))
  const paths = ['.envrc', 'a/.env-prod', 'orders.env', 'compose.override.yaml', 'a.p12', 'main.ts']
  assert.deepEqual(paths.filter(isCopied), ['main.ts'])
  const extended = `${fresh}secrets/\n!ca.pem\n`
  assert.equal(ignoreFileAfter(fresh), fresh)
  assert.equal(ignoreFileAfter(extended), extended)
  assert.equal(ignoreFileAfter('secrets/\r\n!ca.pem\r\n'), extended)
  assert.equal(ignoreFileAfter(`secrets/\n${fresh}!ca.pem\n`), extended)
})

test('the image gets only source code, manifests, migrations and what the project includes', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'holdfast-image-'))
  const wanted = [
    'ca.pem',
    'drizzle/meta/_journal.json',
    'main.ts',
    'orders/migrations/0001_a.sql',
    'package.json',
    'views/a.html',
  ]
  for (const path of [
    ...wanted,
    'backup.sql',
    'id_rsa',
    'orders/service-account.json',
    'users.csv',
  ]) {
    mkdirSync(dirname(join(folder.path, path)), { recursive: true })
    writeFileSync(join(folder.path, path), '')
  }
  const { Dockerfile = '' } = generateDockerfile(projectWith('!ca.pem'), 'main.ts', [
    'views/',
  ]).files

  execSync(/^RUN (find [^]*-delete)$/m.exec(Dockerfile)?.[1] ?? assert.fail(), { cwd: folder.path })

  assert.deepEqual(globSync('**/*[._]*', { cwd: folder.path }).toSorted(), wanted)
  assert.match(Dockerfile, /^COPY --chmod=755 --from=sources \/app \.$/m)
})

test('the command overwrites nothing without --force, and --check writes nothing', async () => {
  using output = mkdtempDisposableSync(join(tmpdir(), 'holdfast-export-'))
  const run = (...flags: string[]) =>
    runCli(['export', 'kubernetes', 'test/dev/deploy/project', '--output', output.path, ...flags])
  const edited = join(output.path, '4-services.yaml')
  writeFileSync(edited, 'edited')
  const [refused, checked] = await Promise.all([run(), run('--check')])
  assert.deepEqual([refused.code, checked.code], [2, 1])
  assert.match(refused.errors, /4-services.yaml[^]*--force/)
  assert.match(checked.out, /1-namespace.yaml is missing[^]*4-services.yaml is out of date/)
  assert.deepEqual(
    [readdirSync(output.path), readFileSync(edited, 'utf8')],
    [['4-services.yaml'], 'edited'],
  )
  assert.match((await run('--force')).out, /The Secret orders-secrets needs DATABASE_URL_ORDERS/)
  const [same, otherImage] = await Promise.all([
    run('--check'),
    run('--check', '--image', 'shop:2'),
  ])
  assert.deepEqual([same.code, otherImage.code], [0, 1])
})

const budgetOf = (given: object) =>
  generateKubernetes(market, given, '.').notes.filter((each) => each.includes('connections'))

test('workers get their roles and reach the callees, but receive no requests', () => {
  const settings = { services: { orders: { workers: { rest: { replicas: 5 } } } } }
  const all = manifestsOf(market, settings)
  const roleOf = (name: string) =>
    templateOf(all, name).spec.containers[0].env.find((each) => each.name === 'HOLDFAST_ROLE')
      ?.value
  assert.deepEqual(['orders', 'orders-rest', 'inventory'].map(roleOf), [
    'requests',
    'background',
    undefined,
  ])
  assert.ok(
    !ofKind(all, 'Service').some(({ spec }) =>
      selects(spec.selector, templateOf(all, 'orders-rest')),
    ),
  )
  const policies = describePolicies(all)
  assert.deepEqual(policies['orders-rest'], { in: [], out: policies['orders']?.out })
  assert.ok(policies['inventory']?.in.includes('orders-rest:4001'))
  assert.match(
    generateCompose(market, settings, '.').files['compose.yaml'] ?? '',
    /orders-rest:[^]*HOLDFAST_ROLE: .?background/,
  )
  assert.deepEqual(budgetOf(settings), budgetOf({ services: { orders: { replicas: 7 } } }))
  assert.throws(
    () => manifestsOf(market, { services: { orders: { workers: { a: { jobs: ['b'] } } } } }),
    /unknown job/,
  )
})

const notesOf = (settings: object): string =>
  generateCompose(market, settings, '.').notes.join('\n')

test('Compose names the settings that it does not use', () => {
  const orders = { poolSize: 3, cpu: '1', workers: { rest: { replicas: 2 } } }

  assert.match(
    notesOf({ replicas: 3, environment: { A: 'b' }, services: { orders } }),
    /not used: replicas, services\.orders\.cpu, services\.orders\.workers\.rest\.replicas\./,
  )
  assert.doesNotMatch(notesOf({ poolSize: 3 }), /not used/)
})
