/**
 * Workers in virtual time, and a client in another process whose polls are counted.
 */

import type { WatchEvent } from 'holdfast'
import { createHoldfast } from '../../../src/core/client/client.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { frameworkExecutor } from '../../../src/core/db/framework-schema.ts'
import { openQuotaRig } from '../queue/quota-rig.ts'

/** `client` has the methods of `connect`. */
export async function openWatchRig() {
  const rig = await openQuotaRig()
  const process = rig.time.createProcess()
  const database = openDatabase(process.connections, process.world)
  const traffic = { statements: 0 }
  process.intercept = (_text, send) => {
    traffic.statements += 1
    return send()
  }
  const client = createHoldfast({
    application: undefined,
    transact: (_subject, work) =>
      database.transaction({ timeoutMs: 30_000 }, (tx) => work(frameworkExecutor(tx))),
    waits: { world: process.world },
  })
  return { ...rig, client, process, traffic }
}

/** Reads a watch in the background. */
export function collect<Event extends WatchEvent>(watch: AsyncIterable<Event>) {
  const events: Event[] = []
  const read = async (): Promise<void> => {
    for await (const event of watch) events.push(event)
  }
  return { events, ended: read(), text: () => textOf(events) }
}

/** Returns what a client shows after these events. */
export function textOf(events: readonly WatchEvent[]): string {
  let text = ''
  for (const event of events) {
    if (event.type === 'reset') text = ''
    if (event.type === 'output') text += String(event.value)
  }
  return text
}
