/**
 * The interface that every subject of the `events` benchmark implements.
 *
 * All subjects give the same guarantee: an order and its event are committed together in the source database, and
 * the shipment is written to the target database once, however often the event is delivered.
 */

/** The URLs of the two databases. */
export interface Databases {
  readonly source: string
  readonly target: string
}

/** A running producer and consumer. */
export interface Pipeline {
  /** Commits one order with its event. */
  send(orderId: string): Promise<void>
}

/** Starts a pipeline. `onConsumed` is called once for each order, after its shipment is committed. */
export type StartPipeline = (
  databases: Databases,
  onConsumed: (orderId: string) => void,
) => Promise<Pipeline>

/** The number of concurrent producers, which is also the size of each connection pool. */
export const PRODUCERS = 16

/** Creates the table of the source database. */
export const ORDERS_TABLE =
  'create table orders (id text primary key, customer text not null, cents int not null);'

/** Creates the table of the target database. */
export const SHIPMENTS_TABLE = 'create table shipments (order_id text not null);'

/** Creates the deduplication table for subjects that have no inbox of their own. */
export const INBOX_TABLE = 'create table inbox (event_id text primary key);'
