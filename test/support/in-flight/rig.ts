/** Leaves work unfinished in the databases of `system.ts`, and checks that it finishes later. */
import assert from 'node:assert/strict'
import { serve } from 'holdfast/services'
import { freshPostgresUrl } from '../databases.ts'
import { queryOnce } from '../postgres-cluster.ts'
import { place, type RunningShop, type ShopUrls, waitForRow } from '../shop/shop.ts'
import { inFlight } from './system.ts'

/** Selects one row for each event, run and job that has not finished. */
const UNFINISHED = `select from hf.outbox
  union all select from hf.waiting_event
  union all select from hf.job where expires_at is null`

export async function freshUrls(): Promise<ShopUrls> {
  return { orders: await freshPostgresUrl(), ledger: await freshPostgresUrl() }
}

/** Starts `orders`, and `ledger` if it has a URL. */
export async function start({ orders, ledger }: Partial<ShopUrls>): Promise<RunningShop> {
  const errors: unknown[] = []
  const running = await serve(inFlight, {
    environment: {
      PORT: '0',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '30000',
      DATABASE_URL_ORDERS: orders,
      ...(ledger === undefined
        ? { HOLDFAST_SERVICES: 'orders', HOLDFAST_URL_LEDGER: 'http://127.0.0.1:1' }
        : { DATABASE_URL_LEDGER: ledger }),
    },
    onTelemetry: (each) => void (each.type === 'error' && errors.push(each.error)),
  })
  return { ...running, errors, [Symbol.asyncDispose]: () => running.drain() }
}

/** Places the order `a`, and stops when its runs and its job are half done. */
export async function leaveWork({ orders }: ShopUrls, schema = 'hf'): Promise<void> {
  await using running = await start({ orders })
  await place(running, 'a')
  await waitForRow(
    orders,
    `select from ${schema}.job where status = 'scheduled' and (name <> 'workflow:checkout' or failures > 0) having count(*) = 3`,
  )
}

/** Starts both services, repeats the order `a`, and asserts that it ends with each effect once. */
export async function finishWork(urls: ShopUrls, schema = 'hf'): Promise<void> {
  await using running = await start(urls)
  await place(running, 'a')
  const unfinished = UNFINISHED.replaceAll('hf.', `${schema}.`)
  await waitForRow(urls.orders, `select where not exists (${unfinished})`)
  assert.equal(await effectsIn(urls.orders), 'drafted filed placed reserved reviewed shipped')
  assert.equal(await effectsIn(urls.ledger), 'booked charged invoiced')
}

/** The effects of the order `a`, in alphabetical order. */
export async function effectsIn(url: string): Promise<string> {
  const text = `select substr(line, 3) as what from effect where line like 'a %' order by 1`
  return (await queryOnce<{ what: string }>(url, text)).map(({ what }) => what).join(' ')
}
