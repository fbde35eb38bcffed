/**
 * Runs an application in this process, as `node` would, and takes over its call of `startWorker`, `mount`
 * or `serve`. The application therefore needs no code for development.
 */
import Module from 'node:module'
import { basename } from 'node:path'
import {
  afterUnref,
  HoldfastError,
  interceptServe,
  interceptWorker,
  paint,
  print,
  type RunningSystem,
  type RunningWorker,
  toServiceSnapshot,
  workerSystem,
} from 'holdfast/internal'
import { onSignal } from '../signals.ts'
import type { Application } from './target.ts'

type StartSystem = Parameters<typeof interceptServe>[0]

/** How long an application may take to start its system before the user gets a hint. */
const HINT_AFTER_MS = 15_000

/** How long the application's own shutdown may continue after the system has drained. */
const CLEANUP_MS_MAX = 1_000

const NOT_STARTED_FIX =
  'Name the file that starts your server, or the folder of system.ts. If you use a bundler, keep `holdfast` out of the bundle.'

/**
 * Resolves when the application has ended, or has had its time to shut down. The caller must then exit.
 *
 * @throws HF_USAGE (effect none) if it ends without starting a system.
 */
export async function runApplication(
  application: Application,
  stopRequested: Promise<void> | undefined,
  start: StartSystem,
): Promise<void> {
  const ended = new Promise<undefined>((resolve) =>
    process.once('beforeExit', () => resolve(undefined)),
  )
  const detail = `${basename(application.file)} has not called \`startWorker\`, \`mount\` or \`serve\``
  const cancelHint = afterUnref(HINT_AFTER_MS, () =>
    print(paint('yellow', `${detail} yet. ${NOT_STARTED_FIX}`, process.stderr), process.stderr),
  )
  const started = interceptOneSystem((...args) => {
    cancelHint()
    return start(...args)
  })
  process.argv = [process.execPath, application.file, ...application.args]
  // Unlike `import`, this makes the file the main module, which many applications check.
  Module.runMain(application.file)
  const running = await Promise.race([started, ended])
  if (running === undefined) throw new HoldfastError('HF_USAGE', { detail, fix: NOT_STARTED_FIX })
  const hasShutdown = await Promise.race([forwardStop(stopRequested), ended])
  await running.drain()
  if (hasShutdown === true)
    await Promise.race([ended, new Promise<void>((resolve) => afterUnref(CLEANUP_MS_MAX, resolve))])
}

/** Resolves with the first system that starts. The application may repeat a start that has failed. */
function interceptOneSystem(start: StartSystem): Promise<RunningSystem> {
  const { promise, resolve } = Promise.withResolvers<RunningSystem>()
  let isTaken = false
  const startOnce: StartSystem = async (system, ...rest) => {
    if (isTaken) {
      throw new HoldfastError('HF_USAGE', {
        detail: `\`holdfast dev\` runs one system, but the application also starts '${system.name}'`,
        fix: 'List all services in one system, and call `mount` once.',
      })
    }
    isTaken = true
    try {
      const running = await start(system, ...rest)
      resolve(running)
      return running
    } catch (error) {
      isTaken = false
      throw error
    }
  }
  interceptServe(startOnce)
  interceptWorker((...args) => startAsSystem(startOnce, ...args))
  return promise
}

/** The development tools are written for systems, so they see a worker as one with a single service. */
async function startAsSystem(
  start: StartSystem,
  ...[options, proceed]: Parameters<Parameters<typeof interceptWorker>[0]>
): Promise<RunningWorker> {
  const { promise: started, resolve } = Promise.withResolvers<RunningWorker>()
  const { environment, onTelemetry, onLog, onSpan } = options
  const given = {
    ...(environment && { environment }),
    ...(onTelemetry && { onTelemetry }),
    onLog,
    onSpan,
  }
  const running = await start(workerSystem(options), given, async (changed) => {
    const worker = await proceed({
      ...options,
      ...changed,
      databaseCredentials: options.databaseCredentials,
    })
    resolve(worker)
    return {
      origin: '',
      services: [],
      adminOrigin: worker.adminOrigin,
      inspect: async () => [toServiceSnapshot(await worker.inspect())],
      drain: () => worker.drain(),
    }
  })
  const worker = await started
  return { ...worker, drain: (limits) => worker.drain(limits).then(() => running.drain()) }
}

/**
 * Waits for a signal or the supervisor. Unless the application receives that signal itself, its
 * SIGTERM listeners are called. Returns false if it has no listener.
 */
function forwardStop(stopRequested: Promise<void> | undefined): Promise<boolean> {
  return new Promise((resolve) => {
    let isStopping = false
    const stop = (signal?: NodeJS.Signals): void => {
      if (isStopping) return
      isStopping = true
      if (signal !== undefined && isHandled(signal)) return resolve(true)
      resolve(isHandled('SIGTERM'))
      process.emit('SIGTERM', 'SIGTERM')
    }
    onSignal(['SIGINT', 'SIGTERM'], stop)
    void stopRequested?.then(() => stop())
  })
}

/** The first listener is that of `forwardStop`. */
function isHandled(signal: NodeJS.Signals): boolean {
  return process.listenerCount(signal) > 1
}
