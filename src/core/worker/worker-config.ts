/**
 * Reads the settings of a worker. A reader adds what is wrong to `problems`, so that one error can list everything.
 */
import { type AdminConfig, readAdminConfig } from './admin/admin-config.ts'
import type { Environment } from '../model/dependency.ts'
import { readDatabaseUrl } from '../client/application-pool.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { isError } from '../base/errors/is-error.ts'
import { type Duration, signedDurationMs } from '../base/time/duration.ts'
import type { WorkerSettings } from '../runtime/runtime.ts'
import { assertCount, optionMs } from '../model/options.ts'
import { readRelease } from '../telemetry/process/settings.ts'
import { hostname } from 'node:os'
import { assertKnownVariables } from '../runtime/known-variables.ts'

/**
 * The variables that `startWorker` reads, besides those that the `pg` driver reads, and those of the application's
 * dependencies. docs/reference/library.md describes them.
 */
export const WORKER_VARIABLES: RegExp =
  /^(?:DATABASE_(?:URL|LISTEN_URL|PASSWORD_FILE)|NODE_ENV|OTEL_TRACES_SAMPLER(?:_ARG)?|HOLDFAST_(?:DB_POOL_SIZE|SHUTDOWN_GRACE_MS|RELEASE|(?:LOG|METRICS|ADMIN)_\w+))$/

/** The validated variables of a worker, except those of its database's address, its logs and its metrics. */
export interface WorkerConfig {
  readonly listenUrl: string | undefined
  /** Unset if it is fitted to the server's limit. */
  readonly poolSize: number | undefined
  readonly shutdownGraceMs: number
  readonly admin: AdminConfig | undefined
}

/** @throws HF_CONFIG_INVALID (effect none), with all invalid values. */
export function readWorkerConfig(environment: Environment): WorkerConfig {
  assertKnownVariables(environment)
  const problems: string[] = []
  const config = {
    listenUrl: readDatabaseUrl(environment, 'DATABASE_LISTEN_URL', problems),
    poolSize: readPoolSize(environment, problems),
    shutdownGraceMs: readShutdownGraceMs(environment, problems),
    admin: readAdminConfig(environment, problems),
  }
  if (problems.length === 0) return config
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: problems.join('; '),
    fix: 'Correct the variables (docs/reference/library.md#environment-variables).',
  })
}

/** Returns the size of each pool, if one is set. */
export function readPoolSize(environment: Environment, problems: string[]): number | undefined {
  const range = { fallback: 0, min: 1, max: 100 }
  return readInteger(environment, 'HOLDFAST_DB_POOL_SIZE', range, problems) || undefined
}

/** Returns how long running jobs may continue once draining begins. */
export function readShutdownGraceMs(environment: Environment, problems: string[]): number {
  return readMilliseconds(environment, 'HOLDFAST_SHUTDOWN_GRACE_MS', SHUTDOWN_GRACE_MS, problems)
}

interface Range {
  readonly fallback: number
  readonly min: number
  readonly max: number
}

/** Returns a variable, or `fallback` if it is unset or invalid. */
type ReadNumber = (
  environment: Environment,
  name: string,
  range: Range,
  problems: string[],
) => number

/** `parse` throws or returns NaN if it cannot read a text. */
function createReader(
  parse: (text: string) => number,
  describe: (range: Range) => string,
): ReadNumber {
  return (environment, name, range, problems) => {
    const text = environment[name]
    if (text === undefined || text === '') return range.fallback
    const shown = `'${text.slice(0, 20)}'`
    try {
      const value = parse(text)
      if (value >= range.min && value <= range.max) return value
      problems.push(`${name} must be ${describe(range)}, not ${shown}`)
    } catch (error) {
      if (!isError(error)) throw error
      problems.push(`${name} is ${shown}: ${error.message}`)
    }
    return range.fallback
  }
}

/** Reads a whole number. */
export const readInteger: ReadNumber = createReader(
  (text) => (/^\d{1,9}$/.test(text) ? Number(text) : Number.NaN),
  ({ min, max }) => `an integer from ${min} to ${max}`,
)

/** Reads a variable whose name ends with `_MS`. It can also be a duration such as `25s`. */
export const readMilliseconds: ReadNumber = createReader(
  // `signedDurationMs` validates the text.
  (text) =>
    Math.round(
      signedDurationMs(/^\d+$/.test(text) ? Number(text) : (text as Duration), RangeError),
    ),
  ({ min, max }) => `from ${min} to ${max} milliseconds`,
)

/** Docker and Cloud Run kill a process 10 seconds after asking it to stop, and handing a job over takes up to 4. */
export const SHUTDOWN_GRACE_MS = { fallback: 5_000, min: 0, max: 86_400_000 }

/** A lease must outlast the interval between two renewals, which is about 2 seconds. */
const LEASE_MS = { min: 5_000, max: 3_600_000 }

const JOB_CONCURRENCY_MAX = 10_000

/**
 * Describes this process to the queue. @throws HF_DECLARATION_INVALID, HF_CONFIG_INVALID if an option has the wrong
 * type, or is out of range.
 */
export function readWorkerSettings(
  {
    lease,
    jobConcurrency,
  }: { readonly lease?: Duration | undefined; readonly jobConcurrency?: number | undefined },
  environment: Environment,
): WorkerSettings {
  const leaseMs = lease === undefined ? undefined : optionMs('options', 'lease', lease)
  if (leaseMs !== undefined && (leaseMs < LEASE_MS.min || leaseMs > LEASE_MS.max))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `\`lease\` is '${String(lease)}'`,
      fix: "Choose a duration from '5s' to '1h'.",
    })
  if (jobConcurrency !== undefined)
    assertCount('options', 'the concurrency of jobs', jobConcurrency, JOB_CONCURRENCY_MAX)
  const name = `${hostname().replaceAll(' ', '-')}:${process.pid}`
  return { name, release: readRelease(environment), leaseMs, jobConcurrency }
}
