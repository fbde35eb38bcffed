/**
 * O9: One slow message, or one tenant's backlog, delays everyone.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe, withPrepare } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { runScript } from '../support/scripted-simulation.ts'
import { ordersTables, sleep } from './support/shop.ts'

const CONCURRENCY = 8
const Message = z.object({ id: z.string(), workMs: z.number() })

type Message = z.infer<typeof Message>

const shop = contract(
  'shop',
  {
    send: command({ input: z.object({ messages: z.array(Message) }) }),
    sent: event({ payload: Message, orderingKey: ({ id }) => id }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

/** The naive consumer handles a batch concurrently, and then takes the next one. */
async function consumeInOrder(
  queue: Message[],
  handle: (message: Message) => Promise<void>,
): Promise<void> {
  while (queue.length > 0) await Promise.all(queue.splice(0, CONCURRENCY).map(handle))
}

/** Returns how long a tenant's only message waits, if it arrives just after another tenant's messages. */
async function measureWaitMs(variant: 'naive' | 'holdfast', ahead: Message[]): Promise<number> {
  const own = { id: 'own', workMs: 0 }
  let [sentMs, startedMs] = [0, Infinity]
  const handle = async ({ id, workMs }: Message): Promise<void> => {
    if (id === own.id) startedMs = Date.now()
    await sleep(workMs)
  }
  const declared = service(shop, sql({ migrations: ordersTables }), {
    handlers: { send: ({ input, emit }) => input.messages.forEach((each) => emit.sent(each)) },
    subscriptions: [
      subscribe(
        shop.sent,
        withPrepare(
          ({ event: message }) => handle(message),
          () => {},
        ),
        { concurrency: CONCURRENCY },
      ),
    ],
  })
  await runScript(system('store', { services: [declared] }), {}, async ({ workload }) => {
    const queue: Message[] = []
    const send = async (tenant: string, messages: Message[]): Promise<unknown> =>
      variant === 'naive'
        ? queue.push(...messages)
        : workload.client(shop, { principal: { id: 'ada', tenant } }).send({ messages })
    await send('busy', ahead)
    const consuming = consumeInOrder(queue, handle)
    await sleep(1_000)
    sentMs = Date.now()
    await send('quiet', [own])
    await consuming
  })
  return startedMs - sentMs
}

for (const [cause, ahead] of [
  ['one slow message', [{ id: 'slow', workMs: 8_000 }]],
  [
    "another tenant's backlog",
    Array.from({ length: 128 }, (_, n) => ({ id: `${n}`, workMs: 500 })),
  ],
] as const) {
  test(`in a single queue, a message waits for ${cause}`, async () => {
    const waitMs = await measureWaitMs('naive', [...ahead])
    assert.ok(waitMs > 6_000 && waitMs < 8_000, `${waitMs} ms`)
  })

  test(`an event does not wait for ${cause}`, async () => {
    const waitMs = await measureWaitMs('holdfast', [...ahead])
    assert.ok(waitMs < 1_000, `${waitMs} ms`)
  })
}
