/**
 * Runs the examples as real processes on PostgreSQL, for tools that test an API from outside.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { conduit } from '../../../examples/conduit/system.ts'
import { generateNginxRoutes } from '../../../packages/dev/src/deploy/index.ts'
import { installServers } from '../../../tools/test/install-servers.ts'
import { postgresServers } from '../../../tools/test/servers.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/free-ports.ts'
import { marketIssuer } from '../../support/market-tokens.ts'
import { startNginx } from '../../support/nginx-server.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../../support/node-options.ts'
import { startPostgres } from '../../support/postgres-server.ts'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

/** Starts one process for each service, behind nginx with the exported routes. Returns its origin. */
export async function startConduit(stack: AsyncDisposableStack): Promise<string> {
  installServers(['nginx'])
  const first = await freePorts(2 * conduit.services.length)
  const services = conduit.services.map(({ name }, index) => ({ name, port: first + 2 * index }))
  const shared = {
    NODE_ENV: 'production',
    DATABASE_URL: await startDatabase(stack),
    HOLDFAST_ALLOW_PLAINTEXT: 'true',
    HOLDFAST_SHUTDOWN_DELAY_MS: '0',
    HOLDFAST_TRUSTED_PROXIES: '127.0.0.1',
    HOLDFAST_JWT_SECRET: randomBytes(32).toString('hex'),
    ...Object.fromEntries(
      services.map(({ name, port }) => [
        `HOLDFAST_URL_${name.toUpperCase()}`,
        `http://127.0.0.1:${port + 1}`,
      ]),
    ),
  }
  await Promise.all(
    services.map(({ name, port }) =>
      startProcess(stack, ['examples/conduit/main.ts'], port, {
        ...shared,
        HOLDFAST_SERVICES: name,
      }),
    ),
  )
  const upstreams = services.map(
    ({ name, port }) => `upstream conduit_${name} { server 127.0.0.1:${port}; }`,
  )
  const site = (port: number): string =>
    `${upstreams.join('\n')} server { listen 127.0.0.1:${port};\n${generateNginxRoutes(conduit)} }`
  return stack.use(await startNginx([], site)).origin
}

/** Starts the market with `holdfast dev`, which also runs the provider's stub. Returns its origin. */
export async function startMarket(stack: AsyncDisposableStack, directory: string): Promise<string> {
  const command = ['src/cli/main.ts', 'dev', 'examples/market', '--no-watch', '--no-console']
  return startProcess(stack, command, await freePorts(9), {
    ...marketIssuer.environment,
    DATABASE_URL: await startDatabase(stack),
    HOLDFAST_DIR: directory,
  })
}

/** Runs a tool with this terminal. If it fails, so does this process. */
export async function runTool(
  program: string,
  args: readonly string[],
  cwd?: string,
): Promise<void> {
  const [code] = await once(spawn(program, args, { cwd, stdio: 'inherit' }), 'exit')
  if (code !== 0) process.exitCode = 1
}

async function startDatabase(stack: AsyncDisposableStack): Promise<string> {
  installServers(postgresServers().slice(0, 1))
  return stack.adopt(await startPostgres(), (server) => server.stop()).url
}

/** Starts a Node.js program, and returns its origin when it is ready. */
export async function startProcess(
  stack: AsyncDisposableStack,
  args: readonly string[],
  port: number,
  variables: Readonly<Record<string, string>>,
): Promise<string> {
  const child = spawn(process.execPath, [...NODE_FLAGS, ...args], {
    cwd: ROOT,
    env: { ...COMPILE_CACHE, ...variables, PORT: String(port) },
    stdio: ['ignore', process.env['TEST_LOGS'] ? 'inherit' : 'ignore', 'inherit'],
  })
  const exited = once(child, 'exit')
  stack.defer(async () => {
    child.kill()
    await exited
  })
  const origin = `http://127.0.0.1:${port}`
  await eventually(async () => {
    if (child.exitCode !== null) return true
    return (await fetch(`${origin}/readyz`).catch(() => undefined))?.ok === true
  }, `${origin} is ready`)
  assert.equal(child.exitCode, null, 'the process has exited. Set TEST_LOGS=1 to see its log')
  return origin
}
