/**
 * Runs an unmodified program as a simulated process.
 *
 * Each incarnation imports the entry file and its dependencies again, so in-memory state is private
 * and is lost in a crash. The program serves requests on the ports that it listens on. If it does
 * not listen, the simulator serves its export: a `fetch` handler or a `node:http` listener, such as
 * an Express app.
 *
 * Invariants:
 *   programs-get-their-own-modules: Two incarnations never share a module (`../node/loader/registry.ts`).
 *   program-is-ready-once-listening: A program is ready once it listens, or `LISTEN_TIMEOUT_MS` after its entry was
 *     evaluated. Its export is served only after that timeout, because many programs export their app for tests and
 *     also listen with it. A server that is still starting up by then gets more time. The workers that it is starting
 *     must have started too.
 */
import { findDeclarations, isPool, sleep, startWorker, type WireHandler } from 'holdfast/internal'
import { never } from '../kernel/current-process.ts'
import { adaptFetchHandler } from './external-stub.ts'
import { type ProcessEnvironment, registerEnvironment } from '../node/process-environment.ts'
import {
  launch,
  type LaunchOptions,
  readVariables,
  type SetupScript,
  waitUntilQuiet,
} from '../node/loader/launch.ts'
import { HTTP_PORT } from '../network/hosts.ts'
import { adaptNodeListener, type NodeListener } from '../node/sockets/http-server.ts'
import { describeErrorWithLocation, type Incarnation, type ProcessMain } from '../kernel/process.ts'
import type { ProgramReplica } from '../database/wire-session.ts'
import { findSessions, servePostgres } from '../database/postgres-wire/serve.ts'
import { observePostgresJs } from '../database/postgres-wire/postgres-js.ts'
import type { DatabaseServer } from '../database/server.ts'
import type { RollingDeploy } from './rolling-deploy.ts'
import { observePrisma } from '../database/driver-call.ts'

/** An unmodified program that runs as a process in the simulation. */
export interface Program extends LaunchOptions {
  /**
   * The `entry` of the previous release, for simulating a deploy. `--previous-version` sets it.
   *
   * @defaultValue none
   */
  readonly previousEntry?: URL
  /**
   * The SQL that is applied before the program starts: one file, or a folder of `NAME.sql` and
   * `NAME/migration.sql` files in the order of their names. Other migrations in the folder,
   * rollback scripts and a schema without SQL are rejected with HF_MIGRATION_INVALID.
   *
   * @defaultValue an empty database
   */
  readonly schema?: URL
  /**
   * Scripts that run in order after `schema` and before the program, such as migrations and seeds.
   * They have the program's `cwd`, variables and `mocks`. They run once, and every seed starts from
   * the database that they leave. One that fails is reported with HF_CONFIG_INVALID.
   *
   * @defaultValue none
   */
  readonly setup?: readonly SetupScript[]
  /**
   * The name of the database. Programs that use the same name share it.
   *
   * @defaultValue the program's name
   */
  readonly database?: string
}

const IS_WORKER_MODULE = Symbol('isWorkerModule')

/** Returns a program that imports `entry`, and starts a worker with the declarations and the pool that it exports. */
export function createWorkerProgram(program: Program): Program {
  return Object.assign({ [IS_WORKER_MODULE]: true }, program)
}

/** A program that runs to its end. `onEnd` receives its exit code, or why it crashed. */
export interface Script extends Program {
  readonly onEnd: (result: number | string) => void
}

/** A script has ended if it has no event for this long. It may keep idle connections open. */
const SCRIPT_END = { quietMs: 15_000, maxChecks: Infinity }

/** A server that connects and migrates before it listens is waited for while it is busy. */
const SERVER_START = { quietMs: 500, maxChecks: 60 }

/**
 * How long a program has to start listening after its entry was evaluated, in ms. Some programs
 * never listen.
 */
const LISTEN_TIMEOUT_MS = 1_000

interface WorkerStarts {
  readonly starts: readonly Promise<unknown>[]
}

/** Creates the main function of a program's process. */
export function createProgramMain(options: {
  readonly server: DatabaseServer
  /** Lets an incarnation use Holdfast. */
  readonly embed: (incarnation: Incarnation) => WorkerStarts
  readonly service: Program | Script
  readonly replicas: readonly ProgramReplica[]
  readonly rollout: RollingDeploy
  readonly ready: (incarnation: Incarnation) => void
}): ProcessMain {
  const { service, server, replicas, rollout, ready } = options
  return async (incarnation) => {
    servePostgres(incarnation, server, replicas)
    const holdfast = options.embed(incarnation)
    const listening = Promise.withResolvers<void>()
    const environment = createEnvironment(incarnation, {
      env: readVariables(service),
      onListen: listening.resolve,
    })
    registerEnvironment(environment)
    if ('onEnd' in service) return runScript(service, environment, incarnation)
    const entry =
      (rollout.isPrevious(incarnation.process) && service.previousEntry) || service.entry
    const { runtime, exported: evaluated } = launch(
      incarnation,
      { ...service, entry },
      {
        env: environment.env,
        onLoad(module) {
          observePostgresJs(module, findSessions(incarnation))
          observePrisma(module)
        },
      },
    )
    environment.runtime = runtime
    // As in Node.js, the signal ends a program that has no listener for it.
    rollout.onStop(incarnation, async () =>
      runtime.process.emit('SIGTERM', 'SIGTERM') ? never() : undefined,
    )
    if (IS_WORKER_MODULE in service) {
      const exports = await evaluated
      const worker = await startWorker({
        ...findDeclarations(exports),
        pool: Object.values(exports).find(isPool),
      })
      rollout.onStop(incarnation, async () => worker.drain())
      return ready(incarnation)
    }
    // A server may never finish its entry, for example because it awaits a polling loop there.
    const exported = await Promise.race([evaluated, listening.promise.then(() => ({}))])
    await Promise.race([listening.promise, sleep(incarnation.world.timers, LISTEN_TIMEOUT_MS)])
    const handler = environment.isListening ? undefined : findExportedHandler(exported, incarnation)
    const address = { host: environment.host, port: HTTP_PORT, isPublic: true }
    if (handler !== undefined) await incarnation.world.network.listen(address, handler)
    else if (!environment.isListening && runtime.hasLoaded('http'))
      await Promise.race([
        listening.promise,
        waitUntilQuiet(incarnation, SERVER_START, () => environment.isListening),
      ])
    if (holdfast.starts.length > 0)
      await Promise.race([waitForWorkers(holdfast, incarnation), evaluated.then(never)])
    ready(incarnation)
    await evaluated
    await never()
  }
}

/** A program that ends because its worker cannot start must not count as ready in between. */
async function waitForWorkers({ starts }: WorkerStarts, { world }: Incarnation): Promise<void> {
  await Promise.all(starts).catch(async () => sleep(world.timers, LISTEN_TIMEOUT_MS))
}

async function runScript(
  script: Script,
  environment: ProcessEnvironment,
  incarnation: Incarnation,
): Promise<void> {
  const { onEnd } = script
  incarnation.onCrash(() => onEnd(incarnation.process.lastExitReason))
  const { runtime, exported } = launch(incarnation, script, { ...environment, onExit: onEnd })
  environment.runtime = runtime
  await exported
  await waitUntilQuiet(incarnation, SCRIPT_END)
  onEnd(Number(runtime.process.exitCode ?? 0))
}

function createEnvironment(
  incarnation: Incarnation,
  options: Pick<ProcessEnvironment, 'env'> & { readonly onListen: () => void },
): ProcessEnvironment & { readonly isListening: boolean } {
  const host = incarnation.process.name
  const { onListen, ...rest } = options
  let isListening = false
  return {
    ...rest,
    actor: incarnation,
    host,
    get isListening() {
      return isListening
    },
    onListen: () => {
      isListening = true
      onListen()
    },
  }
}

/** The names under which programs export a request handler, most likely first. */
const HANDLER_EXPORT_NAMES = ['default', 'app', 'server', 'handler', 'listener', 'fetch']

function findExportedHandler(
  exported: Readonly<Record<string, unknown>>,
  owner: Incarnation,
): WireHandler | undefined {
  const host = owner.process.name
  for (const name of HANDLER_EXPORT_NAMES) {
    const value = exported[name]
    if (isFetcher(value))
      return adaptFetchHandler(
        catchErrors(async (request) => value.fetch(request), owner),
        host,
      )
    if (typeof value !== 'function') continue
    // Only the arity distinguishes a `fetch` handler from a `node:http` listener.
    if (name !== 'fetch' && value.length >= 2)
      return adaptNodeListener(value as NodeListener, owner)
    const handle = value as (request: Request) => Response | Promise<Response>
    return adaptFetchHandler(catchErrors(handle, owner), host)
  }
  return undefined
}

type FetchHandler = (request: Request) => Response | Promise<Response>

/**
 * Logs a handler's error and responds with status 500, as Bun, Deno and the Node.js adapters do.
 */
function catchErrors(handle: FetchHandler, owner: Incarnation): FetchHandler {
  return async (request) => {
    try {
      return await handle(request)
    } catch (error) {
      owner.captureOutput(describeErrorWithLocation(error))
      return new Response(null, { status: 500 })
    }
  }
}

type Fetcher = { readonly fetch: (request: Request) => Response | Promise<Response> }

function isFetcher(value: unknown): value is Fetcher {
  return (
    typeof value === 'object' &&
    value !== null &&
    'fetch' in value &&
    typeof value.fetch === 'function'
  )
}
