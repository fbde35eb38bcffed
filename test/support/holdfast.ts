/** A client without a database of its own, for `holdfast.in(tx)`. */
import { connect, type Holdfast } from 'holdfast'
import type { Client } from 'pg'

export const holdfast: Holdfast = connect({ environment: {} })

/** Stands in for an interactive transaction of Prisma, on a `pg` connection. */
export function asPrismaTransaction(client: Pick<Client, 'query'>, adapterSchema?: string): object {
  const adapter = adapterSchema && { options: { schema: adapterSchema } }
  return {
    _engine: { transaction() {}, config: { adapter } },
    _requestHandler: { request() {} },
    $queryRawUnsafe: async (text: string, ...values: unknown[]) =>
      (await client.query(text, values)).rows,
    $executeRawUnsafe: async (text: string, ...values: unknown[]) =>
      (await client.query(text, values)).rowCount ?? 0,
  }
}

/** Hides from Holdfast that a connection has no open transaction, so that each statement commits by itself. */
export function autocommit(client: Pick<Client, 'query'>): object {
  // Holdfast cannot see the connection of Prisma.
  return asPrismaTransaction(client)
}
