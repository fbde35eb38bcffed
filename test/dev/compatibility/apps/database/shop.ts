/** The parts that all of these applications share: startup, the HTTP server and the bug's switch. */
import { createServer } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'

export const HAS_BUG: boolean = process.env['BUG'] !== undefined

export const DATABASE_URL: string = process.env['DATABASE_URL'] ?? ''

export const TABLES = `
  create table if not exists orders (id integer primary key);
  create table if not exists shipments (order_id integer not null);
  create table if not exists stock (sku text primary key, available integer not null);
  insert into stock values ('mug', 100) on conflict do nothing`

/** Stands for slow work inside a transaction, during which other requests run. */
export async function checkForFraud(): Promise<void> {
  await delay(30)
}

/** Retries `migrate` until it succeeds, and then serves `POST /orders/:id`. */
export async function serve(
  migrate: () => Promise<unknown>,
  placeOrder: (id: number) => Promise<unknown>,
): Promise<void> {
  try {
    await migrate()
  } catch (error) {
    console.error(error)
    await delay(500)
    return serve(migrate, placeOrder)
  }
  createServer((request, response) => {
    placeOrder(Number(request.url?.split('/').at(-1))).then(
      () => response.writeHead(201).end(),
      (error: unknown) => {
        console.error(error)
        response.writeHead(503).end()
      },
    )
  }).listen(3000)
}
