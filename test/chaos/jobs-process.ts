/**
 * A worker of `jobs.system.test.ts`. Arguments: the database's URL, and the file in which it logs its starts.
 */
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { job } from 'holdfast'
import { service, system } from 'holdfast/services'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { z } from 'zod'
import { database, log, media } from '../core/jobs/rig.ts'
import { assembleHost } from '../../src/serve/assemble-host.ts'

const [url = '', file = ''] = process.argv.slice(2)

const logStart = (name: string): void =>
  appendFileSync(file, `${name} ${process.pid} ${Date.now()}\n`)

export const LIMITS = {
  concurrency: { max: 50, maxPerKey: 8 },
  rate: { max: 300, per: '500ms' },
} as const

export const pay = job(media, database, {
  name: 'pay',
  input: z.string(),
  key: (input) => input.slice(-1),
  ...LIMITS,
  run({ input, complete }) {
    logStart('pay')
    return complete(({ tx }) => log(tx, input))
  },
})

export const endless = job(media, database, {
  name: 'endless',
  input: z.string(),
  async run({ signal }) {
    logStart('endless')
    await once(signal, 'abort')
  },
})

if (import.meta.main) {
  const instance = service(media, database, { jobs: [pay, endless], handlers: {} })
  const host = assembleHost({
    service: instance,
    system: system('studio', { services: [instance] }),
    world: nodeWorld(httpNetwork()),
    connections: connectPostgres({ url }),
    migrations: [],
    resolve: () => [],
    onTelemetry: () => {},
  })
  await host.start()
  process.on('disconnect', () => process.exit()).send?.('ready')
}
