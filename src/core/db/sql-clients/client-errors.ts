/** Finds PostgreSQL's error inside the error of a SQL library. Each library wraps it in its own way. */
import { member } from './members.ts'

/** The members in which libraries keep the error that they have wrapped. */
const WRAPPED = ['cause', 'driverError', 'original', 'nativeError', 'meta', 'driverAdapterError']

const FIELDS = ['severity', 'constraint', 'table', 'column', 'routine', 'where']

const DEPTH_MAX = 6

/** Rules out Prisma's own codes, such as P2010, and those of the operating system, such as EPIPE. */
const SQLSTATE = /^(?!P[1-9]|E)[0-9A-Z]{5}$/

/** Prisma's code for a serialization failure or a deadlock. */
const PRISMA_CONFLICT = 'P2034'

/** Prisma's native engine reports the errors that it does not know only in its message. */
const IN_PRISMA_MESSAGE = /PostgresError \{ code: "(\w{5})"/

/** Returns an error in the form of `pg`, with `thrown` as its cause, or `undefined` if the server has reported none. */
export function findServerError(thrown: unknown): (Error & { readonly code: string }) | undefined {
  let level = [thrown]
  for (let depth = 0; depth < DEPTH_MAX; depth += 1) {
    for (const each of level) {
      const code = sqlStateOf(each)
      if (code === undefined) continue
      const message = String(member(each, 'originalMessage') ?? member(each, 'message'))
      const fields = FIELDS.map((name) => [name, member(each, name)])
      return Object.assign(new Error(message, { cause: thrown }), Object.fromEntries(fields), {
        code,
      })
    }
    level = level.flatMap((each) => WRAPPED.flatMap((name) => member(each, name) ?? []))
  }
  return undefined
}

function sqlStateOf(error: unknown): string | undefined {
  const code = member(error, 'originalCode') ?? member(error, 'code')
  if (code === PRISMA_CONFLICT) return '40001'
  if (typeof code === 'string' && SQLSTATE.test(code)) return code
  const isPrisma = member(error, 'name') === 'PrismaClientUnknownRequestError'
  return isPrisma ? IN_PRISMA_MESSAGE.exec(String(member(error, 'message')))?.[1] : undefined
}
