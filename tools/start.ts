/**
 * `npm start`: runs the demo of `examples/payouts` on an empty database in memory.
 *
 * `holdfast db run` would do too, but it starts the application only after it has created a database on disk. Here the
 * application loads while another thread unpacks the cached template, and its first statements wait for that.
 * The script passes `--liftoff-only`, because optimizing the database's WebAssembly would take CPU time from the start.
 */
import { randomUUID } from 'node:crypto'
import type { Borrow } from '../packages/dev/src/cli/db/client-session.ts'
import { devHooks } from '../src/core/base/world/dev-hooks.ts'
import { nodeTimers } from '../src/core/base/world/node.ts'
import { connectPglite } from '../src/core/db/pglite/pglite.ts'

const opened = new Promise<Borrow>((resolve, reject) => {
  devHooks.onEmbeddedDatabase = (_directory, borrow) => resolve(borrow)
  connectPglite().catch(reject)
})

const { openSqlPort } = await import('../packages/dev/src/cli/db/sql-port.ts')
const password = randomUUID()
const { port } = await openSqlPort({
  preferredPort: 0,
  password,
  databases: new Map([['payouts', async (waitMsMax) => (await opened)(waitMsMax)]]),
  timers: nodeTimers,
})
const url = `postgres://payouts:${password}@127.0.0.1:${port}/postgres`
Object.assign(process.env, { DATABASE_URL: url, DATABASE_LISTEN_URL: url })

await import('../examples/payouts/demo/start.ts')
