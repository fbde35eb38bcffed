/**
 * Runs the stubs that replace external services during `holdfast dev`.
 *
 * Each stub is a child process that listens on a port after those of the services. A stub that
 * exits is restarted, at most once per second. Its standard input is a pipe from this process, so
 * it exits when this process ends for any reason. Ctrl-C does not reach it, because draining
 * requests may still call it.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import {
  formatOrigin,
  type Config,
  toEnvName,
  type ExternalService,
  type System,
  type TelemetryListener,
  nodeTimers,
} from 'holdfast/internal'
import { findFreePort } from './free-port.ts'

/** The running stubs. */
export interface RunningStubs {
  /** The `HOLDFAST_URL_<NAME>` variable for each stub. */
  readonly variables: Readonly<Record<string, string>>
  stop(): void
}

const RESTART_AFTER_MS = 1_000

/** Starts the stub of each external service that has one and has no configured URL. */
export async function startStubs(
  system: System,
  config: Config,
  onTelemetry: TelemetryListener,
): Promise<RunningStubs> {
  const variables: Record<string, string> = {}
  const starts: (() => () => void)[] = []
  for (const [index, external] of system.external.entries()) {
    if (external.stub === undefined || config.endpoints.has(external.name)) continue
    // oxlint-disable-next-line no-await-in-loop -- ports are assigned in order.
    const port = await findFreePort(
      config.internalHost,
      config.port === 0 ? 0 : config.port + system.services.length + 1 + index,
    )
    variables[`HOLDFAST_URL_${toEnvName(external.name)}`] = formatOrigin(config.internalHost, port)
    const program = fileURLToPath(external.stub)
    starts.push(() => supervise(external, program, port, config, onTelemetry))
  }
  // Start only after every port is known. If a port check threw later, nothing would stop the
  // earlier stubs.
  const stops = starts.map((start) => start())
  return { variables, stop: () => stops.forEach((stop) => stop()) }
}

function supervise(
  { name }: ExternalService,
  program: string,
  port: number,
  { internalHost: host, directory }: Config,
  onTelemetry: TelemetryListener,
): () => void {
  let child: ChildProcess | undefined
  let cancelRestart: (() => void) | undefined
  let stopped = false
  const run = (): void => {
    const preload = new URL('exit-with-parent.ts', import.meta.url).href.replace(
      /\.ts$/,
      import.meta.filename.slice(-3),
    )
    child = spawn(process.execPath, [...process.execArgv, '--import', preload, program], {
      env: { ...process.env, PORT: String(port), HOST: host, HOLDFAST_DIR: directory },
      stdio: ['pipe', 'ignore', 'inherit'],
      // A separate process group does not receive the terminal's signals.
      detached: true,
    })
    onTelemetry({
      type: 'lifecycle',
      service: name,
      phase: 'starting',
      detail: `stub on port ${port}`,
    })
    child.on('error', () => undefined)
    child.on('exit', (code, signal) => {
      if (stopped) return
      onTelemetry({
        type: 'lifecycle',
        service: name,
        phase: 'stopped',
        detail: `stub exited (${signal ?? code})`,
      })
      cancelRestart = nodeTimers.after(RESTART_AFTER_MS, run)
    })
  }
  run()
  return () => {
    stopped = true
    cancelRestart?.()
    child?.kill('SIGTERM')
  }
}
