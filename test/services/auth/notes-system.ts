/**
 * A multi-tenant system. `notes` uses Kysely, and `audit` records its events with plain SQL. No
 * statement mentions the tenant, so only row-level security separates the tenants.
 */
import { event, subscribe, withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  query,
  requirePrincipal,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { jwt, type JwtOptions } from 'holdfast/jwt'
import { kysely } from 'holdfast/kysely'
import { z } from 'zod'

const principal = z.object({ id: z.string(), tenant: z.string() })
const Note = z.object({ id: z.string() })
const Rows = z.array(z.object({ id: z.string(), author: z.string(), tenant: z.string() }))
const Empty = z.object({})

interface Tables {
  note: { id: string; author: string; tenant: string | undefined }
}

/** The contract of the service that users call. */
export const notes = contract(
  'notes',
  {
    write: command({
      input: Note.extend({ tenant: z.string().optional() }),
      output: z.object({ author: z.string() }),
      refuses: { reserved: Empty },
      idempotencyKey: 'from-caller',
      http: { route: 'POST /notes' },
    }),
    list: query({ input: Empty, output: Rows, http: { route: 'GET /notes' } }),
    history: query({ input: Empty, output: Rows, http: { route: 'GET /history' } }),
    written: event({ payload: Note }),
  },
  { principal },
)

const audit = contract('audit', { list: query({ input: Empty, output: Rows }) }, { principal })
const toAudit = edge(audit, { deadline: '5s' })

/** Creates the system. `onEvent` runs in the subscriber's transaction, and can fail it. */
export function notesSystem(
  options: { readonly jwt?: JwtOptions; readonly onEvent?: (id: string) => void } = {},
): System {
  const migrations = new URL('./notes/', import.meta.url)
  const notesService = service(notes, kysely<Tables>({ migrations }), {
    uses: [toAudit],
    authenticate: jwt({
      audience: 'notes',
      toPrincipal: ({ sub, org }) => ({ id: sub, tenant: org }),
      ...options.jwt,
    }),
    authorize: {
      write: ({ principal: user }) => user.id !== 'guest',
      list: 'authenticated',
      history: 'authenticated',
    },
    tenancy: { role: 'notes_tenant' },
    handlers: {
      write: async ({ tx, input, emit, refuse, principal: user }) => {
        const row = { id: input.id, tenant: input.tenant, author: requirePrincipal(user).id }
        await tx.insertInto('note').values(row).execute()
        if (input.id === 'reserved') return refuse.reserved({})
        emit.written({ id: input.id })
        return { author: row.author }
      },
      list: async ({ tx }) =>
        Rows.parse(await tx.selectFrom('note').selectAll().orderBy('id').execute()),
      history: withPrepare(
        async ({ call, read, principal: user }) => {
          const rows = await read(async (tx) => tx.selectFrom('note').select('tenant').execute())
          if (rows.some(({ tenant }) => tenant !== user?.tenant))
            throw new Error('`read` saw another tenant')
          return call(toAudit.list, {})
        },
        ({ prepared }) => prepared,
      ),
    },
  })
  return system('notes', { services: [notesService, auditService(options.onEvent)] })
}

function auditService(onEvent?: (id: string) => void): System['services'][number] {
  return service(audit, sql({ migrations: new URL('./audit/', import.meta.url) }), {
    tenancy: { role: 'audit_tenant' },
    handlers: {
      list: async ({ tx }) => Rows.parse((await tx.query('select * from entry order by id')).rows),
    },
    subscriptions: [
      subscribe(notes.written, async ({ tx, event: { id }, principal: user }) => {
        onEvent?.(id)
        await tx.query('insert into entry values ($1, $2)', [id, requirePrincipal(user).id])
      }),
    ],
  })
}
