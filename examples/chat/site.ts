/**
 * The service for one chat site. It accepts local messages and stores those published by other
 * sites.
 *
 * A write makes no synchronous calls, so the site keeps working during a partition. The other sites
 * receive its messages when the network recovers, and order them as described in `messages.ts`.
 */
import { subscribe } from 'holdfast'
import { type Service, service, sql } from 'holdfast/services'
import type { berlin } from './contract.ts'
import { editedBody, loadEdits, mergeEdits } from './edits.ts'
import { isShown, storeMessage, nextTimestamp, listShown } from './messages.ts'

/** All sites have the same contract shape. */
type Site = typeof berlin

/**
 * Serializable isolation is required. Under `read committed`, concurrent transactions that store a
 * reply and its parent do not see each other, and the reply is never shown. The simulator found
 * this in 5 of 1,720 runs.
 */
const database = sql({
  migrations: new URL('./migrations/', import.meta.url),
  isolation: 'serializable',
})

/** Creates the service for one site, subscribed to the other sites. */
export function siteService(own: Site, others: readonly Site[]): Service {
  return service(own, database, {
    authorize: { write: 'anyone', edit: 'anyone', read: 'anyone' },
    handlers: {
      write: async ({ tx, input, emit, refuse }) => {
        const { replyTo } = input
        if (replyTo !== null && !(await isShown(tx, replyTo))) {
          return refuse.unknownMessage({ replyTo })
        }
        if (await isShown(tx, input.id)) return refuse.duplicateId({})
        const message = { ...input, hlc: await nextTimestamp(tx) }
        await storeMessage(tx, message)
        emit.written(message)
        return { hlc: message.hlc }
      },

      edit: async ({ tx, input: { id, body, context }, emit, refuse }) => {
        if (!(await isShown(tx, id))) return refuse.unknownMessage({})
        const stored = await loadEdits(tx, id)
        // A forged context could discard edits that have not arrived yet.
        if (!editedBody.hasSeen(stored, context)) return refuse.unknownContext({})
        const versions = editedBody.write(stored, body, { replica: own.edited.contract, context })
        await mergeEdits(tx, id, versions)
        emit.edited({ id, versions })
        return undefined
      },

      read: async ({ tx }) => ({ messages: await listShown(tx) }),
    },

    subscriptions: others.flatMap((other) => [
      subscribe(other.written, ({ tx, event }) => storeMessage(tx, event)),
      subscribe(other.edited, ({ tx, event }) =>
        mergeEdits(tx, event.id, editedBody.parse(event.versions)),
      ),
    ]),
  })
}
