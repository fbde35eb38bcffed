/**
 * Implements `holdfast dev`, which runs all services of a system locally and prints one line per
 * call and event.
 *
 * Ctrl-C starts a graceful shutdown that finishes the accepted requests. A second Ctrl-C exits
 * immediately.
 *
 * Exit codes: 0 after a graceful shutdown; 1 if an undeclared edge was used.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import {
  serve,
  readConfig,
  readRelease,
  type LogRecord,
  plural,
  type System,
  type TelemetryListener,
  nodeClock,
  loadSystem,
  paint,
  print,
  printJson,
  publicRoutes,
  toEventRecord,
  toLogRecord,
} from 'holdfast/internal'
import type { UndeclaredEdge } from '../../map/index.ts'
import { keepCertificatesCurrent } from '../certs/dev-certificates.ts'
import type { Serve, SystemWithConsole } from '../console/dev-console.ts'
import { loadEnvFile } from './env-file.ts'
import { formatEvent, formatLog, formatUnknownRoute } from './format-event.ts'
import { formatRoutes } from './format-routes.ts'
import { withHostCheck } from './host-check.ts'
import { watchUndeclaredEdges } from './undeclared-edges.ts'
import { type LogFiles, openLogFiles } from './log-files.ts'
import { type NetworkAccess, watchNetworkAccess } from './network-watch.ts'
import { startStubs } from './stubs.ts'
import { onSignal } from '../signals.ts'
import { devIssuerVariables } from '../token.ts'

/** The options of the command that concern the running system. */
export interface DevOptions {
  readonly json?: boolean
  readonly console: boolean
  readonly consolePort?: string
}

/** Connects the running system to whatever started it. */
export interface DevHooks {
  /** Has the same effect as SIGTERM. */
  readonly stopRequested?: Promise<void>
  readonly onLoad?: (system: System) => void
  readonly onReady: (consoleUrl: string | undefined) => void
}

/** Runs the system until SIGINT or SIGTERM. */
export async function dev(folder: string, options: DevOptions, hooks: DevHooks): Promise<void> {
  const startedMs = nodeClock.monotonicMs()
  const envFile = loadEnvFile(folder)
  // Start watching before the system is loaded, because a module that saved a reference to the
  // original `fetch` would bypass the watcher.
  const stopWatching = watchNetworkAccess((access) => reportNetwork(access, options.json === true))
  const system = await loadSystem(folder)
  hooks.onLoad?.(system)
  const config = readConfig(process.env, system)
  const logs = openLogFiles(config.directory, readRelease(process.env))
  const checkEdges = watchUndeclaredEdges(system, (edge) =>
    reportUndeclaredEdge(edge, options.json === true),
  )
  const onTelemetry = createTelemetryPrinter(options.json === true, (event) => {
    // `holdfast map --observed` needs every event, and `onLog` receives only some.
    logs.write(toEventRecord(event, nodeClock.wallMs()))
    checkEdges(event)
  })
  const isFirstRun = !existsSync(join(config.directory, 'db')) && config.databaseUrl === undefined
  if (isFirstRun && options.json !== true)
    print(paint('dim', 'creating embedded databases; this takes a few seconds the first time'))
  const certificates = await keepCertificatesCurrent(system, config, onTelemetry)
  const stubs = await startStubs(system, config, onTelemetry)
  try {
    const issuer = devIssuerVariables(system, config.directory)
    const environment = {
      NODE_ENV: 'development',
      HOLDFAST_LOG_OUTPUT: 'none',
      ...process.env,
      ...certificates.variables,
      ...stubs.variables,
      ...issuer,
      HOLDFAST_SHUTDOWN_DELAY_MS: '0',
    }
    const start: Serve = async (variables, internal) =>
      serve(system, {
        ...withHostCheck(internal, config, environment),
        environment: variables,
        onTelemetry,
        onLog: (record) => reportLog(record, logs, options.json === true),
        onUnknownRoute: (method, path) => reportUnknownRoute(method, path, options.json === true),
        guardPgPools: true,
      })
    const hasDevIssuer = Object.keys(issuer).length > 0
    const running: SystemWithConsole = options.console
      ? await (
          await import('../console/dev-console.ts')
        ).serveWithConsole(system, { ...options, environment, hasDevIssuer }, start)
      : await start(environment, {})
    printBanner(system, running, {
      durationMs: nodeClock.monotonicMs() - startedMs,
      logs: logs.folder,
      envFile,
      asJson: options.json === true,
    })
    hooks.onReady(running.consoleUrl)
    await waitForStop(hooks)
    await running.drain()
  } finally {
    stopWatching()
    certificates.stop()
    await stubs.stop()
    logs.close()
  }
}

function createTelemetryPrinter(asJson: boolean, log: TelemetryListener): TelemetryListener {
  return (event) => {
    log(event)
    if (asJson) return printJson(toLogRecord(event))
    const line = formatEvent(event, nodeClock.wallMs())
    if (line !== undefined) print(line)
  }
}

/** Reports what a handler logged. The framework's own lines are reported as telemetry events. */
function reportLog(record: LogRecord, logs: LogFiles, asJson: boolean): void {
  if (record.eventType !== undefined) return
  logs.write(record)
  if (asJson) printJson({ log: record })
  else print(formatLog(record))
}

function reportUnknownRoute(method: string, path: string, asJson: boolean): void {
  if (asJson) return printJson({ unknownRoute: { method, path } })
  print(formatUnknownRoute(method, path, nodeClock.wallMs()))
}

/** Reports an undeclared edge. The system keeps running, but the command will exit with 1. */
function reportUndeclaredEdge({ name, count }: UndeclaredEdge, asJson: boolean): void {
  process.exitCode = 1
  if (asJson) return printJson({ undeclaredEdge: name, count })
  const mark = paint('red', '✗ undeclared edge', process.stderr)
  print(`${mark}  ${name} was used but is not declared. Add it to \`uses\`.`, process.stderr)
}

function reportNetwork(access: NetworkAccess, asJson: boolean): void {
  if (asJson) return printJson({ networkInTransaction: access })
  const { operation, api, line } = access
  const mark = paint('red', '✗ network access inside a transaction', process.stderr)
  const where = line === undefined ? '' : ` (${line})`
  const fix =
    'A rollback cannot undo it and a retry repeats it. Move it to the prepare phase (`withPrepare`), or emit an event.'
  print(`${mark}  ${operation} used ${api}${where}. ${fix}`, process.stderr)
}

interface BannerOptions {
  readonly durationMs: number
  readonly logs: string
  readonly envFile: string | undefined
  readonly asJson: boolean
}

function printBanner(
  system: System,
  running: SystemWithConsole,
  { durationMs, logs, envFile, asJson }: BannerOptions,
): void {
  const { origin, services, consoleUrl } = running
  const local = system.services.filter(({ name }) => services.some((each) => each.name === name))
  const routes = publicRoutes({ services: local, http: system.http })
  if (asJson)
    return printJson({
      ready: true,
      origin,
      console: consoleUrl,
      services,
      routes,
      envFile,
      durationMs: Math.round(durationMs),
    })
  const events = system.eventEdges.length
  const calls = system.services.reduce((sum, each) => sum + each.uses.length, 0)
  const seconds = (durationMs / 1_000).toFixed(1)
  print('')
  print(
    `  ${paint('bold', system.name)}  ${plural(services.length, 'service')}, ${plural(calls, 'call edge')}, ${plural(events, 'event edge')}` +
      `   ${paint('green', 'ready')} in ${seconds} s`,
  )
  if (consoleUrl !== undefined) print(`  ➜  console    ${consoleUrl}`)
  print(`  ➜  public     ${origin}`)
  for (const line of formatRoutes(routes, origin)) print(`${' '.repeat(18)}${line}`)
  for (const each of services) print(`     ${each.name.padEnd(10)} ${each.origin}`)
  if (envFile !== undefined) print(`     ${paint('dim', `Loaded variables from ${envFile}`)}`)
  print(`     ${paint('dim', `Press Ctrl-C to stop. Logs are in ${logs}`)}`)
  print('')
}

async function waitForStop({ stopRequested }: DevHooks): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  onSignal(['SIGINT', 'SIGTERM'], resolve)
  return Promise.race([promise, stopRequested ?? promise])
}
