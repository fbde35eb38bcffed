/** Runs `sentry-process.ts`. Sentry patches its process for good, so it cannot share one with other tests. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { type Collector, startCollector } from '../../../support/collector.ts'
import { COMPILE_CACHE } from '../../../support/node-options.ts'

/** `options` are those of `Sentry.init`. */
export async function runWithSentry(databaseUrl: string, options: object): Promise<Collector> {
  using collector = await startCollector()
  const dsn = `${collector.origin.replace('//', '//key@')}/1`
  const program = `${import.meta.dirname}/sentry-process.ts`
  await promisify(execFile)(
    process.execPath,
    ['--conditions=holdfast-src', program, JSON.stringify({ dsn, ...options })],
    { env: { ...COMPILE_CACHE, DATABASE_URL: databaseUrl } },
  )
  return collector
}
