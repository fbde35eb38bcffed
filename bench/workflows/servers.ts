/** Starts the servers of Restate and Temporal on loopback, with their data in a temporary directory and no telemetry. */
import { spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../test/support/free-ports.ts'
import { PEERS_DIR, ROOT } from '../method/paths.ts'

/** A running server. Its clients connect to `port`, and its HTTP API for operators is at the next port. */
export interface EngineServer {
  readonly pid: number
  readonly port: number
}

/** Starts a server. Disposing `resources` stops it and removes its data. */
export type StartServer = (resources: AsyncDisposableStack) => Promise<EngineServer>

const START_TIMEOUT_MS = 60_000
const POLL_MS = 200

const TEMPORAL_DIR = join(ROOT, '.holdfast', 'temporal')

/**
 * Starts a single node with the default settings, with which it flushes its log to disk before it acknowledges a write.
 * It asks GitHub for its latest release when it starts, whatever the setting for telemetry.
 */
export const startRestate: StartServer = async (resources) => {
  const name = `@restatedev/restate-server-${process.platform}-${process.arch}`
  const program = join(PEERS_DIR, 'node_modules', name, 'bin', 'restate-server')
  if (!existsSync(program)) {
    throw new Error(
      `${name} is not installed in bench/peers. Restate runs on Linux and macOS. Select other subjects with --only.`,
    )
  }
  const port = await freePorts(3)
  const pid = await startServer(resources, program, {
    args: [
      '--no-logo',
      '--log-filter=error,octocrab=off',
      '--listen-mode=tcp',
      '--advertised-host=127.0.0.1',
    ],
    env: {
      RESTATE_INGRESS__BIND_ADDRESS: `127.0.0.1:${port}`,
      RESTATE_ADMIN__BIND_ADDRESS: `127.0.0.1:${port + 1}`,
      RESTATE_BIND_ADDRESS: `127.0.0.1:${port + 2}`,
      RESTATE_DISABLE_TELEMETRY: 'true',
    },
    readyUrl: `http://127.0.0.1:${port}/restate/health`,
  })
  return { pid, port }
}

/** Starts the development server on a SQLite file that is flushed at each commit, as the other subjects' logs are. */
export const startTemporal: StartServer = async (resources) => {
  const program = findOrInstallTemporal()
  const port = await freePorts(2)
  const pid = await startServer(resources, program, {
    args: [
      'server',
      'start-dev',
      '--headless',
      '--log-level=never',
      '--ip=127.0.0.1',
      `--port=${port}`,
      `--http-port=${port + 1}`,
      '--db-filename=temporal.db',
      '--sqlite-pragma=journal_mode=WAL',
      '--sqlite-pragma=synchronous=FULL',
      '--dynamic-config-value=system.enableActivityEagerExecution=true',
      '--dynamic-config-value=system.enableEagerWorkflowStart=true',
      '--dynamic-config-value=frontend.enableServerVersionCheck=false',
    ],
    env: { TEMPORAL_VERSION_CHECK_DISABLED: 'true' },
    readyUrl: `http://127.0.0.1:${port + 1}/api/v1/namespaces/default`,
  })
  return { pid, port }
}

function findOrInstallTemporal(): string {
  const installed = join(TEMPORAL_DIR, 'bin', 'temporal')
  const found = [installed, 'temporal'].find((each) => spawnSync(each, ['--version']).status === 0)
  if (found !== undefined) return found
  console.error(`installing the Temporal CLI in ${TEMPORAL_DIR}`)
  const channel = ['--override-channels', '--channel', 'conda-forge']
  const args = [
    'create',
    '--quiet',
    '--yes',
    '--prefix',
    TEMPORAL_DIR,
    ...channel,
    'temporalio-cli',
  ]
  if (spawnSync('micromamba', args, { stdio: ['ignore', 'ignore', 'inherit'] }).status === 0)
    return installed
  throw new Error(
    'Could not install the Temporal CLI from conda-forge. Add `temporal` or `micromamba` to PATH, or select other subjects with --only.',
  )
}

interface ServerOptions {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly readyUrl: string
}

/** Returns the process's ID once `readyUrl` responds with success. */
async function startServer(
  resources: AsyncDisposableStack,
  program: string,
  { args, env, readyUrl }: ServerOptions,
): Promise<number> {
  const { path: cwd } = resources.use(mkdtempDisposableSync(join(tmpdir(), 'holdfast-bench-')))
  const server = spawn(program, args, {
    cwd,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const exited = new Promise((resolve) => server.once('close', resolve))
  // The data is discarded, so there is no reason to wait for an orderly shutdown.
  const kill = (): void => void server.kill('SIGKILL')
  process.once('exit', kill)
  resources.defer(async () => {
    process.off('exit', kill)
    kill()
    await exited
  })
  const endMs = performance.now() + START_TIMEOUT_MS
  while (server.pid !== undefined && server.exitCode === null && performance.now() < endMs) {
    const signal = AbortSignal.timeout(START_TIMEOUT_MS)
    const response = await fetch(readyUrl, { signal }).catch(() => undefined)
    if (response?.ok === true) return server.pid
    await sleep(POLL_MS)
  }
  throw new Error(`${program} exited, or was not ready within ${START_TIMEOUT_MS} ms.`)
}
