/**
 * Refuses the features that work only on Node.js, when they are used on Bun or Deno.
 *
 * Those runtimes have their own HTTP and TLS, and Bun also replaces the package undici. Services depend on the details of
 * all three, for example to know that a request was not sent. Jobs, workflows and schedules need only PostgreSQL.
 */
import { HoldfastError } from '../errors/error.ts'

/** `feature` is the subject of the error's sentence. @throws HF_CONFIG_INVALID (effect none) */
export function assertRunsOnNode(feature: string): void {
  const { bun, deno } = process.versions
  if (bun === undefined && deno === undefined) return
  const runtime = bun === undefined ? `Deno ${deno}` : `Bun ${bun}`
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${feature} needs Node.js, but this is ${runtime}`,
    fix: 'Run the program with `node`. Only jobs, workflows and schedules run on other runtimes, with `startWorker`.',
  })
}
