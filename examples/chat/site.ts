/**
 * The service for one chat site. It accepts local messages and stores those published by other
 * sites.
 *
 * A write makes no synchronous calls, so the site keeps working during a partition. The other sites
 * receive its messages when the network recovers, and order them as described in `messages.ts`.
 */
import { type Service, service, sql, subscribe } from 'holdfast'
import type { berlin } from './contract.ts'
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
    authorize: { write: 'anyone', read: 'anyone' },
    handlers: {
      write: async ({ tx, input, emit, refuse }) => {
        const { replyTo } = input
        if (replyTo !== null && !(await isShown(tx, replyTo))) {
          return refuse.unknownMessage({ replyTo })
        }
        const message = { ...input, hlc: await nextTimestamp(tx) }
        await storeMessage(tx, message)
        emit.written(message)
        return { hlc: message.hlc }
      },

      read: async ({ tx }) => ({ messages: await listShown(tx) }),
    },

    subscriptions: others.map((other) =>
      subscribe(other.written, ({ tx, event }) => storeMessage(tx, event)),
    ),
  })
}
