/** Tests that mistakes in the declarations of streams and followers are rejected. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event } from 'holdfast'
import { contract, edge, service } from 'holdfast/services'
import { follow, stream } from 'holdfast/event-sourcing'
import { z } from 'zod'
import {
  account,
  bank,
  createAccount,
  createFollower,
  readerDatabase,
  reports,
  State,
  toBank,
} from './accounts.ts'

const shop = contract('shop', {
  unordered: event({ payload: z.string() }),
  ordered: event({ payload: z.string(), orderingKey: (id) => id }),
})
const counter = { initial: () => 0, evolve: (count: number) => count + 1 }
const counting = (name: string) => stream(name, { ...counter, events: [shop.ordered] })
const declare = (options: object) => service(shop, readerDatabase, { handlers: {}, ...options })

const MISTAKES: readonly (readonly [RegExp, () => unknown])[] = [
  [/needs an orderingKey/, () => stream('a', { ...counter, events: [shop.unordered] })],
  [/one or more events/, () => stream('a', { ...counter, events: [] })],
  [/unknown option 'snapshotEvery'/, () => createAccount(Object({ snapshotEvery: 1 }))],
  [/snapshot.every must be/, () => createAccount({ snapshot: { schema: State, every: 0 } })],
  [/not part of the service's contract/, () => declare({ streams: [account] })],
  [/declared twice/, () => declare({ streams: [counting('a'), counting('a')] })],
  [/already belongs to/, () => declare({ streams: [counting('a'), counting('b')] })],
  [
    /must be a `streamHistory` query/,
    () =>
      follow(
        'a',
        Object({
          history: edge(bank, { only: ['ask'], deadline: '1s' }).ask,
          events: account.events,
        }),
        () => {},
      ),
  ],
  [
    /events of 'bank'/,
    () => follow('a', { history: toBank.history, events: [shop.ordered] }, () => {}),
  ],
  [
    /not in the service's `uses`/,
    () => service(reports, readerDatabase, { followers: [createFollower()], handlers: {} }),
  ],
]

for (const [message, mistake] of MISTAKES) {
  test(`a declaration is rejected with "${message.source}"`, () => {
    assert.throws(mistake, { code: 'HF_DECLARATION_INVALID', message })
  })
}
