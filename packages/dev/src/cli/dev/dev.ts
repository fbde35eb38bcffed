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
  type ServeOptions,
  type RunningSystem,
  type LogListener,
  readConfig,
  readRelease,
  type LogRecord,
  plural,
  type System,
  type TelemetryListener,
  nodeClock,
  devHooks,
  EMBEDDED_VARIABLE,
  loadSystem,
  paint,
  print,
  printJson,
  publicRoutes,
  createLogFilter,
  toEventRecord,
  toLogRecord,
} from 'holdfast/internal'
import type { UndeclaredEdge } from '../../map/index.ts'
import { keepCertificatesCurrent } from '../certs/dev-certificates.ts'
import type { Serve, SystemWithConsole } from '../console/dev-console.ts'
import { collectDatabases, openDatabaseAccess } from '../db/access.ts'
import { runApplication } from './application.ts'
import { installWorkflowTraps } from '../../traps/index.ts'
import { stopClockAtBreakpoints } from './breakpoints.ts'
import { recordValues } from './record-values.ts'
import type { DevTarget } from './target.ts'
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
  readonly quiet?: boolean
  readonly console: boolean
  readonly consolePort?: string
  readonly appUrl?: string
}

/** Connects the running system to whatever started it. */
export interface DevHooks {
  /** Has the same effect as SIGTERM. */
  readonly stopRequested?: Promise<void>
  readonly onLoad?: (system: System) => void
  readonly onReady: (consoleUrl: string | undefined) => void
}

/** A system that is about to start, with the options that an application has given for it. */
interface Startup {
  readonly system: System
  readonly given: ServeOptions
  readonly proceed: (options: ServeOptions) => Promise<RunningSystem>
}

/** Runs the system in a folder, or the application in a file, until SIGINT or SIGTERM. */
export async function dev(target: DevTarget, options: DevOptions, hooks: DevHooks): Promise<void> {
  const startedMs = nodeClock.monotonicMs()
  const asJson = options.json === true
  const envFile = loadEnvFile(target.folder)
  // Start watching before the system is loaded, because a module that saved a reference to the
  // original `fetch` would bypass the watcher.
  const stopWatching = watchNetworkAccess((access) => reportNetwork(access, asJson))
  stopClockAtBreakpoints()
  installWorkflowTraps()
  // After an edit, the runs that no longer fit are parked, and the system still starts.
  devHooks.acceptsAnyRelease = () => true
  process.env[EMBEDDED_VARIABLE] = 'true'
  const start = async (startup: Startup): Promise<RunningSystem> => {
    hooks.onLoad?.(startup.system)
    const running = await startWithTools(startup, options)
    const durationMs = nodeClock.monotonicMs() - startedMs
    printBanner(startup.system, running, {
      durationMs,
      envFile,
      asJson,
      isQuiet: options.quiet === true,
    })
    hooks.onReady(running.consoleUrl)
    return running
  }
  try {
    if (target.application !== undefined) {
      return await runApplication(
        target.application,
        hooks.stopRequested,
        (system, given, proceed) => start({ system, given, proceed }),
      )
    }
    const system = await loadSystem(target.folder)
    const running = await start({ system, given: {}, proceed: (all) => serve(system, all) })
    await waitForStop(hooks)
    await running.drain()
  } finally {
    stopWatching()
  }
}

/** A system whose `drain` also stops the development tools. */
interface DevSystem extends SystemWithConsole {
  /** Empty for a mounted system without `--app-url`. */
  readonly publicUrl: string
  readonly logFolder: string
  /** The names of the embedded databases. */
  readonly databases: readonly string[]
}

/** A reload waits for the shutdown. */
const QUICK_SHUTDOWN = { HOLDFAST_SHUTDOWN_DELAY_MS: '0', HOLDFAST_SHUTDOWN_GRACE_MS: '3000' }

async function startWithTools(
  { system, given, proceed }: Startup,
  options: DevOptions,
): Promise<DevSystem> {
  const asJson = options.json === true
  const variables = {
    HOLDFAST_DIR: process.env['HOLDFAST_DIR'],
    ...(given.environment ?? process.env),
  }
  // The admin port is checked when it opens, by which time the console has added its token.
  const config = readConfig({ ...variables, HOLDFAST_ADMIN_PORT: undefined }, system)
  await using tools = new AsyncDisposableStack()
  const logs = openLogFiles(config.directory, readRelease(variables))
  tools.defer(() => logs.close())
  const log: LogListener = (record) => reportLog(record, logs, options)
  const checkEdges = watchUndeclaredEdges(system, (edge) => reportUndeclaredEdge(edge, asJson))
  const onTelemetry = callBoth(createTelemetryPrinter(logs, options), checkEdges)
  const isFirstRun = !existsSync(join(config.directory, 'db')) && config.databaseUrl === undefined
  if (isFirstRun && !asJson)
    print(paint('dim', 'creating embedded databases; this takes a few seconds the first time'))
  const certificates = await keepCertificatesCurrent(system, config, onTelemetry)
  tools.defer(() => certificates.stop())
  const secured = readConfig(
    { ...variables, ...certificates.variables, HOLDFAST_ADMIN_PORT: undefined },
    system,
  )
  const stubs = await startStubs(system, secured, onTelemetry)
  tools.defer(() => stubs.stop())
  const issuer = devIssuerVariables(system, config.directory, variables)
  const environment = {
    NODE_ENV: process.env['NODE_ENV'] ?? 'development',
    HOLDFAST_LOG_OUTPUT: 'none',
    ...variables,
    ...certificates.variables,
    ...stubs.variables,
    ...issuer,
    ...QUICK_SHUTDOWN,
  }
  const values = recordValues({ ...process.env, ...environment }, log)
  const databases = collectDatabases(config.directory)
  const start: Serve = async (all, internal) =>
    proceed({
      ...given,
      ...withHostCheck(internal, config, environment),
      environment: all,
      onTelemetry: callBoth(onTelemetry, given.onTelemetry),
      onLog: callBoth(log, given.onLog),
      // `recordValues` needs spans, even without a console.
      onSpan: (span) => given.onSpan?.(span),
      onUnknownRoute: callBoth(
        (method: string, path: string) => reportUnknownRoute(method, path, asJson),
        given.onUnknownRoute,
      ),
    })
  const hasDevIssuer = Object.keys(issuer).length > 0
  const running: SystemWithConsole = options.console
    ? await (
        await import('../console/dev-console.ts')
      ).serveWithConsole(system, { ...options, environment, hasDevIssuer, values }, start)
    : await start(environment, {})
  tools.defer(() => running.drain())
  const publicUrl = options.appUrl ?? running.origin
  tools.defer(await openDatabaseAccess(config.directory, databases, { publicUrl, log }))
  const started = tools.move()
  let draining: Promise<void> | undefined
  const drain = (): Promise<void> => (draining ??= started.disposeAsync())
  return { ...running, publicUrl, logFolder: logs.folder, databases: [...databases.keys()], drain }
}

/** The result of the application's listener is returned, so that the runtime handles its rejection. */
function callBoth<Args extends unknown[]>(
  own: (...args: Args) => void,
  given: ((...args: Args) => void) | undefined,
): (...args: Args) => void {
  return (...args) => {
    own(...args)
    return given?.(...args)
  }
}

function createTelemetryPrinter(logs: LogFiles, { json, quiet }: DevOptions): TelemetryListener {
  const filter = createLogFilter(nodeClock)
  return (event) => {
    const verdict = filter(event)
    // The log files keep every event, but `onLog` receives only some.
    logs.write(toEventRecord(event, nodeClock.wallMs(), verdict))
    if (quiet === true) return
    if (json === true) return printJson(toLogRecord(event))
    const line = formatEvent(event, nodeClock.wallMs(), verdict)
    if (line !== undefined) print(line)
  }
}

/** Reports what a handler logged. The framework's own lines are reported as telemetry events. */
function reportLog(record: LogRecord, logs: LogFiles, { json, quiet }: DevOptions): void {
  if (record.eventType !== undefined) return
  logs.write(record)
  if (quiet === true) return
  if (json === true) printJson({ log: record })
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
  readonly envFile: string | undefined
  readonly asJson: boolean
  readonly isQuiet: boolean
}

function printBanner(
  system: System,
  running: DevSystem,
  { durationMs, envFile, asJson, isQuiet }: BannerOptions,
): void {
  const { publicUrl: origin, services, consoleUrl, databases, logFolder } = running
  const local = system.services.filter(({ name }) => services.some((each) => each.name === name))
  const routes = publicRoutes({ services: local, http: system.http })
  if (asJson)
    return printJson({
      ready: true,
      origin,
      console: consoleUrl,
      services,
      routes,
      databases,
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
  print(
    `  ➜  public     ${origin || "on your application's port; the API explorer needs --app-url"}`,
  )
  if (!isQuiet) {
    for (const line of formatRoutes(routes, origin)) print(`${' '.repeat(18)}${line}`)
    for (const each of services)
      if (each.origin !== '') print(`     ${each.name.padEnd(10)} ${each.origin}`)
  }
  if (databases.length > 0)
    print(`  ➜  SQL        psql "$(npx --no-install holdfast db url ${databases[0]})"`)
  if (envFile !== undefined) print(`     ${paint('dim', `Loaded variables from ${envFile}`)}`)
  print(`     ${paint('dim', `Press Ctrl-C to stop. Logs are in ${logFolder}`)}`)
  print('')
}

async function waitForStop({ stopRequested }: DevHooks): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  onSignal(['SIGINT', 'SIGTERM'], () => resolve())
  return Promise.race([promise, stopRequested ?? promise])
}
