/**
 * Sets up the traces and logs of a process from its environment.
 */
import { readRelease, readTelemetrySettings, type TelemetrySettings } from './settings.ts'
import type { AroundHook, AttemptScope } from '../around.ts'
import { ROOT_CONTEXT } from '../context.ts'
import type { Environment } from '../../model/dependency.ts'
import { WORKER } from '../../model/worker-name.ts'
import type { ErrorEvent, TelemetryListener } from '../events.ts'
import { LocalTracer } from '../local-tracer.ts'
import type { LogListener, LogRecord } from '../log.ts'
import { acceptsLevel, type LogSink, writeRecord } from '../logger.ts'
import { redactFields } from '../redact.ts'
import type { SpanListener } from '../span.ts'
import type { Tracer } from '../tracer.ts'
import { withEventLog } from '../event-log.ts'
import { devHooks } from '../../base/world/dev-hooks.ts'
import { nodeClock, nodeRandom } from '../../base/world/node.ts'
import { type ApplicationLogger, createApplicationLog } from './application-log.ts'
import { findRegistrations } from './application-sdk.ts'
import { createErrorHook, type ErrorListener } from './error-hook.ts'
import { JoiningTracer } from './joining-tracer.ts'
import { withStaleCodeWarning } from './stale-code.ts'
import { StdoutLog } from './stdout-log.ts'

/** Where the errors, log lines and spans of a process go. */
export interface InstrumentListeners {
  /**
   * Encloses each attempt of a job, schedule, step, compensation or subscription, with its callbacks, its log lines and
   * its calls of `onError`. It also encloses a workflow's function, with no `step`, and the steps are then nested in it.
   * If it throws, returns or takes 5 seconds before it calls `run`, the work waits with HF_AROUND_FAILED.
   *
   * @defaultValue none
   * @example
   * declare const Sentry: { withIsolationScope<T>(run: () => T): T }
   * await startWorker({ jobs: [], around: (_context, run) => Sentry.withIsolationScope(run) })
   */
  readonly around?: AroundHook | undefined
  /**
   * Receives the error of each failed attempt of a job, schedule, step or subscription, and the reason why a job or a
   * run is parked. It also receives the errors of handlers, leaders, projections and Holdfast's own loops, of which one
   * that keeps repeating is passed once per minute. Declared errors, `w.abort`, `retryAfter` and cancellations are not
   * passed. If it throws or rejects, a warning is logged and the work is not affected.
   *
   * @defaultValue none
   */
  readonly onError?: ErrorListener | undefined
  /**
   * Writes the lines of Holdfast and of `log` in place of standard output. They are already redacted, and at or above
   * `HOLDFAST_LOG_LEVEL`. Its errors are ignored.
   *
   * @defaultValue JSON on standard output
   */
  readonly logger?: ApplicationLogger | undefined
  /**
   * Receives each sampled span when it ends, with or without an OpenTelemetry SDK. Setting it turns
   * tracing on. It must not block, and its errors are ignored.
   *
   * @defaultValue none
   */
  readonly onSpan?: SpanListener | undefined
  /**
   * Receives each log line at or above `HOLDFAST_LOG_LEVEL`, already redacted. It must not block,
   * and its errors are ignored. To replace standard output, use `logger`.
   *
   * @defaultValue none
   */
  readonly onLog?: LogListener | undefined
}

/** Describes the process. */
export interface InstrumentOptions extends InstrumentListeners {
  /** The program's listeners, if Holdfast has wrapped them in its own. @defaultValue these options */
  readonly own?: Pick<InstrumentOptions, 'onLog' | 'onTelemetry'>
  readonly environment: Environment
  readonly onTelemetry?: TelemetryListener | undefined
}

/** `holdfast dev` stops `nodeClock` at a breakpoint. Spans use this copy, so that they show the pause. */
const spanClock = { ...nodeClock }

/** The tracers and the log of the services in one process. */
export class Instruments {
  readonly logs: LogSink
  /** Logs each event and passes it on. */
  readonly onTelemetry: TelemetryListener
  /** Calls the application's `onError`. */
  readonly errorHook: ((event: ErrorEvent) => void) | undefined
  readonly attemptScope: AttemptScope
  readonly #options: InstrumentOptions
  readonly #settings: TelemetrySettings
  readonly #stdout: StdoutLog

  /** @throws HF_CONFIG_INVALID (effect none) */
  constructor(options: InstrumentOptions) {
    const { environment, logger, onError, onLog, onTelemetry } = options
    const isProduction = (environment['NODE_ENV'] ?? process.env['NODE_ENV']) === 'production'
    const hasSdk = findRegistrations()?.trace !== undefined
    // Error responses refer to the log, so errors go there unless the program receives them itself.
    const { own = options } = options
    const hasListener = own.onLog !== undefined || own.onTelemetry !== undefined
    const defaultOutput = isProduction || logger ? 'all' : hasListener ? 'handlers' : 'errors'
    this.#options = options
    // The async context of a simulated program is what keeps it inside the simulation.
    const isSimulated = devHooks.simulatedTimers?.() !== undefined
    this.attemptScope = { root: isSimulated ? undefined : ROOT_CONTEXT, around: options.around }
    this.#stdout = new StdoutLog(readRelease(environment))
    this.#settings = readTelemetrySettings(environment, { defaultOutput, hasSdk })
    const { logLevel: level, logOutput } = this.#settings
    const output: LogSink = {
      level,
      write:
        logger === undefined
          ? (record) => this.#stdout.write(record)
          : createApplicationLog(logger),
    }
    const write: LogListener = (record) => {
      if (isInOutput(record, logOutput)) writeRecord(output, () => record)
      return onLog?.(record)
    }
    this.logs = { level, write }
    const logsEvents = logOutput === 'all' || logOutput === 'errors' || onLog !== undefined
    this.errorHook = onError && createErrorHook(onError, this.logs)
    const next: TelemetryListener = (event) => {
      if (event.type === 'error') this.errorHook?.(event)
      return onTelemetry?.(event)
    }
    this.onTelemetry = withStaleCodeWarning(
      logsEvents ? withEventLog(next, this.logs, nodeClock) : next,
    )
    for (const detail of this.#settings.ignored) this.#warnAboutVariable(detail)
  }

  /** Creates the tracer of a service. */
  tracerFor(service: string): Tracer {
    const { onSpan } = this.#options
    const { sampling } = this.#settings
    const output = { service, clock: spanClock, onSpan }
    const fallback = onSpan && new LocalTracer({ ...output, random: nodeRandom, sampling })
    return new JoiningTracer(output, fallback)
  }

  /** Loads the logging library, if all lines go to standard output. */
  async open(): Promise<void> {
    if (this.#settings.logOutput === 'all' && this.#options.logger === undefined)
      await this.#stdout.open()
  }

  /** Writes the remaining log lines. */
  async close(): Promise<void> {
    await this.#stdout.flush()
  }

  #warnAboutVariable(detail: string): void {
    if (!acceptsLevel(this.logs, 'warn')) return
    writeRecord(this.logs, () => ({
      timeMs: nodeClock.wallMs(),
      level: 'warn',
      message: 'variable ignored',
      service: WORKER,
      fields: redactFields({ detail }),
    }))
  }
}

function isInOutput(
  { eventType, level }: LogRecord,
  output: TelemetrySettings['logOutput'],
): boolean {
  if (output === 'none') return false
  const isFailure = level === 'warn' || level === 'error'
  return output === 'all' || eventType === undefined || (output === 'errors' && isFailure)
}
