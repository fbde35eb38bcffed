/** PGlite. Holdfast can join its transactions, but cannot open them, because a worker cannot share its only connection. */
import { HoldfastError } from '../../../base/errors/error.ts'
import { notOpenError } from '../commit-guard.ts'
import { kindIf, type Library } from '../library.ts'
import { expectMembers, hasMethods, method } from '../members.ts'

type Result = { readonly rows: unknown; readonly affectedRows: unknown }

const TRANSACTION = {
  query: method<(text: string, params: readonly unknown[]) => Promise<Result>>(),
  closed: false,
}

function refuse(): never {
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: '`db` is a client of PGlite, whose database Holdfast cannot reach',
    fix: 'Use PostgreSQL, or remove `db`.',
  })
}

/** Supports only `holdfast.in(tx)`. */
export const pglite: Library = {
  name: 'PGlite',
  kindOf: (value) => kindIf(hasMethods(value, 'query', 'exec'), hasMethods(value, 'rollback')),
  sender(value) {
    const tx = expectMembers('PGlite', value, TRANSACTION)
    return async ({ text }, params) => {
      if (tx.closed) throw notOpenError('PGlite')
      const { rows, affectedRows } = await tx.query(text, params)
      return { rows, count: affectedRows }
    }
  },
  sharedBy: (tx) => Object(tx),
  guard: refuse,
  transact: refuse,
  gate: refuse,
}
