/**
 * A site of the chat: takes what is written here, and keeps what is written elsewhere.
 *
 * Writing asks nobody, so a site works for as long as it is cut off; the others hear of it when the
 * way is mended (`messages.ts` says what they do with it).
 */
import { type Service, service, sql, subscribe } from 'holdfast'
import type { berlin } from './contract.ts'
import { isShown, keep, nextStamp, shown } from './messages.ts'

/** All sites promise the same. */
type Site = typeof berlin

/**
 * At `read committed` a reply and what it answers, kept at the same moment, do not see each other, and the
 * reply is never shown. Five of 1,720 simulated worlds showed it.
 */
const database = sql({
  migrations: new URL('./migrations/', import.meta.url),
  isolation: 'serializable',
})

/** The service of one site, which hears of the others. */
export function siteService(own: Site, others: readonly Site[]): Service {
  return service(own, database, {
    handlers: {
      write: async ({ tx, input, emit, refuse }) => {
        const { answers } = input
        if (answers !== null && !(await isShown(tx, answers))) {
          return refuse.unknownMessage({ answers })
        }
        const message = { ...input, stamp: await nextStamp(tx) }
        await keep(tx, message)
        emit.written(message)
        return { stamp: message.stamp }
      },

      read: async ({ tx }) => ({ messages: await shown(tx) }),
    },

    subscriptions: others.map((other) => subscribe(other.written, ({ tx, event }) => keep(tx, event))),
  })
}
