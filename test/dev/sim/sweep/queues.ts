/** Sweeps the application in `queues/`. */
import type { Flow, SweepResult } from 'holdfast-dev/sim'
import { sweepSome } from './sweep-some.ts'

const order: Flow = (app) =>
  app.fetch('/orders/aaaaaaaa-0000-4000-8000-000000000000', { method: 'PUT' })

export async function sweepQueue(
  env: Readonly<Record<string, string>>,
  wanted: RegExp,
  flow: Flow = order,
): Promise<SweepResult> {
  const programs = { shop: { entry: new URL('queues/server.ts', import.meta.url), env } }
  const vendors = { 'bank.example': () => ({ fetch: () => Response.json({ id: 'ch_1' }) }) }
  return sweepSome({ scenario: { programs, vendors, flows: { flow } } }, wanted)
}
