/**
 * `npm run test:extended -- cluster`: runs `driver.ts` in new user, network, PID, mount and IPC namespaces. See
 * `docs/design/cluster-test.md`.
 *
 * Invariants:
 *   no-traffic-leaves-the-machine: No traffic leaves the machine, because the new network namespace has no route to it.
 *   nothing-outlives-the-test: Nothing outlives the test. The kernel ends every process of a PID namespace with its
 *     first one, and the data is in a file system that exists only in the mount namespace.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { faultsMsMax, type Options, parseOptions, USAGE } from './options.ts'
import { installPrograms, PATH } from './programs.ts'

const NAMESPACES = ['--map-root-user', '--net', '--pid', '--ipc', '--mount-proc', '--kill-child']

/** Covers starting the cluster, the last fault, and the final checks. */
const OVERHEAD_MS_MAX = 10 * 60_000

function assertNamespacesWork(): void {
  const { status, stderr } = spawnSync('unshare', [...NAMESPACES, 'true'], { encoding: 'utf8' })
  if (status === 0) return
  throw new Error(
    `Could not create namespaces: ${stderr?.trim() ?? 'unshare is not installed'}. ` +
      'Allow user namespaces, or run as root. A container needs to be privileged.',
  )
}

async function runDriver(options: Options): Promise<number> {
  const script = fileURLToPath(new URL('driver.ts', import.meta.url))
  const driver = [process.execPath, '--conditions=holdfast-src', script, JSON.stringify(options)]
  // The first process must reap orphans, which Node does not. PostgreSQL would take the zombie of a
  // killed server for a running one.
  const init = ['bash', '--norc', '-c', '"$@"; exit $?', 'init']
  // The driver exits when its input closes, which also happens if this process is killed.
  const child = spawn('unshare', [...NAMESPACES, ...init, ...driver], {
    stdio: ['pipe', 'inherit', 'inherit'],
    env: { PATH },
    detached: true,
  })
  const abort = (reason: string): void => {
    console.error(`Stopping the cluster: ${reason}. Logs are in ${options.out}.`)
    child.kill('SIGKILL')
  }
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => abort(`received ${signal}`))
  setTimeout(abort, faultsMsMax(options) + OVERHEAD_MS_MAX, 'the time limit has passed').unref()
  await once(child, 'exit')
  return child.exitCode ?? 2
}

const args = process.argv.slice(2)
if (args.includes('--help')) console.log(USAGE)
else {
  try {
    const options = parseOptions(args)
    installPrograms()
    assertNamespacesWork()
    process.exitCode = await runDriver(options)
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\nSee --help.`)
    process.exitCode = 2
  }
}
