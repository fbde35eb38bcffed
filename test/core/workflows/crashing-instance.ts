/**
 * The process that `crashes.pg.test.ts` restarts. It starts seven runs, and is
 * killed whenever it runs the step of the one with the ID `poison`.
 */
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { workflow } from 'holdfast'
import { service, system } from 'holdfast/services'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { database, defaults, trips } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const [url = ''] = process.argv.slice(2)

const declared = workflow(trips, database, {
  ...defaults,
  run: (w, { id }) =>
    w.transaction('work', () => id !== 'poison' || process.kill(process.pid, 'SIGKILL')),
})
const instance = service(trips, database, { workflows: [declared], handlers: { run: () => {} } })
const world = nodeWorld(httpNetwork())
const connections = connectPostgres({ url })

await openDatabase(connections, world).transaction({ timeoutMs: 50_000 }, async (tx) => {
  for (const id of ['a', 'b', 'c', 'poison', 'x', 'y', 'z'])
    await holdfast.in(tx).workflows.start(declared, { id })
})
await assembleHost({
  service: instance,
  system: system('travel', { services: [instance] }),
  world,
  connections,
  migrations: [],
  resolve: () => [],
  onTelemetry: () => {},
}).start()
process.on('disconnect', () => process.exit())
