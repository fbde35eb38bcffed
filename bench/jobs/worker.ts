/** Runs the producers and the worker of one `jobs` subject. Arguments: its name, and the database's URL. */
import { sendBurst } from '../events/burst.ts'
import { EventCounter } from '../events/counter.ts'
import { INBOX_TABLE, ORDERS_TABLE, SHIPMENTS_TABLE } from '../events/pipeline.ts'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { execute } from '../method/postgres.ts'
import type { StartQueue } from './holdfast.ts'

const [, , name = '', url = ''] = process.argv

// In development, each deferred statement captures a stack.
process.env['NODE_ENV'] = 'production'

const completed = new EventCounter()

const startQueue = await loadSubject()
const queue = await startQueue({ source: url, target: url }, () => completed.increment())

serve({ burst: (ms = 0) => sendBurst(queue, completed, ms) })

/** Imports only the code under test. */
async function loadSubject(): Promise<StartQueue> {
  if (name === 'holdfast') return (await import('./holdfast.ts')).holdfastQueue
  await execute(url, ORDERS_TABLE + SHIPMENTS_TABLE + INBOX_TABLE)
  return loadPeer('events.js', 'pipelines', name)
}
