/**
 * Runs the recipes of the deployment guide and its reference: the entry point, the shell commands and the nginx
 * configuration. Only addresses, paths and the shutdown delay differ from the pages.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { type Site, startNginx } from '../support/nginx-server.ts'
import { project } from '../support/sim-project.ts'
import { createCa, issueFor, SecretVolumes } from '../support/test-pki.ts'
import { COMPILE_CACHE } from '../support/node-options.ts'

const GUIDE = ['docs/services/deploy.md', 'docs/services/reference/deployment.md']
  .map((path) => readFileSync(path, 'utf8'))
  .join('\n')

/** Returns the code block that contains `text`. */
function block(text: string): string {
  const blocks = Array.from(GUIDE.matchAll(/^```\w+\n(.*?)^```$/gms), ([, code = '']) => code)
  return blocks.find((code) => code.includes(text)) ?? assert.fail(`no block has '${text}'`)
}

// An instance does not finish its start while the file `hold` exists.
const SYSTEM = `
  import { existsSync } from 'node:fs'
  import { setTimeout as sleep } from 'node:timers/promises'
  import { dependency, withPrepare } from 'holdfast'
  import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
  import { z } from 'zod'
  const [input, output] = [z.object({}), z.string()]
  const db = (name) => sql({ migrations: new URL(name, import.meta.url) })
  const gate = dependency('gate', async () => { while (existsSync('hold')) await sleep(20) })
  const payments = contract('payments', { status: query({ input, output }) })
  const orders = contract('orders', { place: command({ input, output, http: { route: 'POST /place' } }) })
  const toPayments = edge(payments, { deadline: '30s' })
  export const shop = system('shop', { services: [
    service(payments, db('./payments/'), { handlers: { status: () => 'paid' } }),
    service(orders, db('./orders/'), {
      uses: [toPayments],
      dependencies: [gate],
      authorize: { place: 'anyone' },
      handlers: { place: withPrepare(({ call }) => call(toPayments.status, {}), ({ prepared }) => prepared) },
    }),
  ] })`

async function statusOf(url: string, method = 'GET'): Promise<number | 'refused'> {
  const response = await fetch(url, { method, headers: { connection: 'close' } }).catch(
    () => undefined,
  )
  await response?.arrayBuffer()
  return response?.status ?? 'refused'
}

const until = (path: string, port: number): Promise<void> =>
  eventually(async () => (await statusOf(`http://127.0.0.1:${port}${path}`)) === 200, path)

async function deploy(t: TestContext, stack: AsyncDisposableStack) {
  const files = await project(t, {
    'main.ts': block('// file: main.ts'),
    'system.ts': SYSTEM,
    'orders/0001_none.sql': 'select 1',
    'payments/0001_none.sql': 'select 1',
  })
  await symlink(resolve('node_modules'), files.url('node_modules'))
  const [volumes, ca] = [stack.use(new SecretVolumes()), await createCa()]
  for (const name of ['orders', 'payments']) {
    const uris = [`spiffe://shop.example/svc/${name}`]
    volumes.write(name, await issueFor(name, ca, { uris }), [ca])
  }
  const tls = dirname(dirname(volumes.pathsOf('orders').caFile))
  await writeFile(`${tls}/ca.crt`, ca.cert)
  const exports = block('export NODE_ENV')
    .replace('node main.ts', '')
    .replace('PORT=4000', '')
    .replace(/postgres:\S+/, await freshPostgresUrl())
  /** Runs commands after the page's variables. The health port is `port` + 3. */
  const run = (commands: string, port: number): (() => Promise<unknown>) => {
    const env = {
      ...COMPILE_CACHE,
      PATH: `${dirname(process.execPath)}:/usr/bin:/bin`,
      NODE_OPTIONS: '--conditions=holdfast-src',
      PORT: String(port),
      HOLDFAST_HEALTH_PORT: String(port + 3),
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_SHUTDOWN_DELAY_MS: '100',
    }
    // With `exec`, the signal reaches the service and not the shell.
    const script =
      exports + commands.replaceAll('/tls/', `${tls}/`).replace('node main.ts', 'exec node main.ts')
    const cwd = fileURLToPath(files.url('./'))
    const child = spawn('sh', ['-c', script], { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] })
    const exited = once(child, 'exit').then(([code]) => code)
    stack.defer(async () => void (child.kill('SIGKILL'), await exited))
    return () => (child.kill('SIGTERM'), exited)
  }
  return { run, hold: files.url('hold') }
}

const documentedSite: Site = (port, [first, second]) =>
  block('upstream shop')
    .replace('10.0.0.7:4000', `127.0.0.1:${first}`)
    .replace('10.0.0.8:4000', `127.0.0.1:${second}`)
    .replace('listen 80', `listen 127.0.0.1:${port}`)

test('a rolling restart behind the documented nginx fails no request', async (t) => {
  await using stack = new AsyncDisposableStack()
  const { run, hold } = await deploy(t, stack)
  const [first, second] = [await freePorts(4), await freePorts(4)]
  const [stopFirst, stopSecond] = [run('node main.ts', first), run('node main.ts', second)]
  await Promise.all([until('/readyz', first), until('/readyz', second)])
  const nginx = stack.use(await startNginx([first, second], documentedSite))
  const assertServed = async (when: string): Promise<void> => {
    for (let n = 0; n < 4; n += 1)
      assert.equal(await statusOf(`${nginx.origin}/place`, 'POST'), 200, when)
  }

  assert.equal(await stopFirst(), 0)
  await assertServed('while the first instance is down')
  await writeFile(hold, '')
  run('node main.ts', first)
  await until('/livez', first + 3)
  await assertServed('while it starts')
  await rm(hold)
  await until('/readyz', first)
  assert.equal(await stopSecond(), 0)
  await assertServed('as soon as the second one has stopped')
})

test('the services call each other from separate processes, on the ports that are set', async (t) => {
  await using stack = new AsyncDisposableStack()
  const { run } = await deploy(t, stack)
  const [ordersPort, paymentsPort, internal] = [
    await freePorts(4),
    await freePorts(4),
    await freePorts(2),
  ]
  const [, identity, keys, host, payments, orders] = block('HOLDFAST_SERVICES=payments')
    .replace('10.0.0.7', '127.0.0.1')
    .replace('payments:4001', `127.0.0.1:${internal + 1}`)
    .split('\n')
  const ports = block('HOLDFAST_INTERNAL_PORT_ORDERS')
    .replace('7001', String(internal))
    .replace('7002', String(internal + 1))

  run(`${ports}${identity}\n${keys}\n${host}\n${payments}`, paymentsPort)
  run(`${ports}${identity}\n${keys}\n${host}\n${orders}`, ordersPort)
  await Promise.all([until('/readyz', ordersPort), until('/readyz', paymentsPort)])

  assert.equal(await statusOf(`http://127.0.0.1:${ordersPort}/place`, 'POST'), 200)
})
