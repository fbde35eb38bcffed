/**
 * A service that uses every feature of public routes, for the tests in this folder.
 */
import { type SqlExecutor, withPrepare } from 'holdfast'
import {
  client,
  command,
  contract,
  edge,
  query,
  service,
  sql,
  type System,
  system,
} from 'holdfast/services'
import type { Webhook } from 'holdfast/auth'
import { z } from 'zod'

const Id = z.object({ id: z.string() })
const Filter = z.object({
  limit: z.number().optional(),
  pinned: z.boolean().optional(),
  tags: z.array(z.string()).optional(),
  since: z.date().optional(),
  parent: z.string().nullable().optional(),
})

/** A custom scheme: the hexadecimal HMAC-SHA512 of the body, which holds the ID. */
const acme: Webhook['scheme'] = ({ headers, body, isHmac }) =>
  isHmac(headers['x-acme-signature'], [body], { algorithm: 'sha512' }) ? {} : undefined

const Delivery = Id.extend({ text: z.string().default('') })
const hook = { input: Delivery, idempotencyKey: 'from-caller' } as const

/** The contract. */
export const notes = contract('notes', {
  create: command({
    input: Id.extend({
      text: z.string(),
      locale: z.enum(['en', 'de']).default('en'),
      theme: z.enum(['dark', 'light']).optional(),
    }),
    output: z.object({ locale: z.string(), theme: z.string().optional() }),
    refuses: { exists: Id, rude: z.null() },
    idempotencyKey: 'from-caller',
    idempotencyScope: 'service',
    http: {
      route: 'POST /notes',
      status: 201,
      summary: 'Create a note',
      errorStatus: { exists: 409 },
      headers: { locale: 'X-Locale' },
      cookies: { theme: 'theme' },
    },
  }),
  list: query({ input: Filter, output: Filter, http: { route: 'GET /notes' } }),
  count: query({
    input: Id.extend({ locale: z.string().optional() }),
    output: z.number(),
    refuses: { notFound: z.null() },
    http: {
      route: 'GET /notes/:id',
      errorStatus: { notFound: 404 },
      headers: { locale: 'x-locale' },
    },
  }),
  edit: command({
    input: Id.extend({ text: z.string(), dryRun: z.boolean().default(false) }),
    output: z.unknown(),
    http: { route: 'PATCH /notes/:id' },
  }),
  signOut: command({ input: z.object({}), http: { route: 'DELETE /session', status: 204 } }),
  submit: command({
    input: Id.extend({ stars: z.number().optional(), agree: z.boolean().default(false) }),
    output: z.unknown(),
    idempotencyKey: ({ id }) => id,
    idempotencyScope: 'service',
    http: { route: 'POST /forms', form: true, status: 303 },
  }),
  standard: command({
    ...hook,
    http: { route: 'POST /hooks/standard', webhook: { scheme: 'standard' } },
  }),
  stripe: command({
    ...hook,
    http: { route: 'POST /hooks/stripe', webhook: { scheme: 'stripe' } },
  }),
  github: command({
    ...hook,
    http: { route: 'POST /hooks/github', webhook: { scheme: 'github' } },
  }),
  acme: command({
    ...hook,
    idempotencyKey: ({ id }) => id,
    http: { route: 'POST /hooks/acme', webhook: { scheme: acme } },
  }),
  audit: query({ input: Id, output: z.null() }),
})

const INSERT = 'insert into note (id, text) values ($1, $2)'
const COUNT = 'select count(*)::int as count from note where id = $1'

async function store({
  tx,
  input,
}: {
  readonly tx: SqlExecutor
  readonly input: z.output<typeof Delivery>
}): Promise<void> {
  await tx.query(INSERT, [input.id, input.text])
}

/** The service. */
export const notesService = service(
  notes,
  sql({ migrations: new URL('./migrations/', import.meta.url) }),
  {
    authorize: {
      create: 'anyone',
      list: 'anyone',
      count: 'anyone',
      edit: 'anyone',
      signOut: 'anyone',
      submit: 'anyone',
      standard: 'anyone',
      stripe: 'anyone',
      github: 'anyone',
      acme: 'anyone',
    },
    handlers: {
      create: withPrepare(
        async () => null,
        async ({ tx, input, refuse, response }) => {
          response.setHeader('Location', `/api/notes/${input.id}`)
          const { rows } = await tx.query<{ count: number }>(COUNT, [input.id])
          if (rows[0]?.count !== 0) return refuse.exists({ id: input.id })
          if (input.text === 'rude') return refuse.rude(null)
          await store({ tx, input })
          response.setHeader('X-Text', input.text)
          response.setCookie('last', input.id, { maxAge: '1h' })
          response.setCookie('theme', 'dark', { httpOnly: false })
          return input
        },
      ),
      list: ({ input }) => input,
      count: async ({ tx, input, refuse, response }) => {
        const { rows } = await tx.query<{ count: number }>(COUNT, [input.id])
        response.setHeader('Cache-Control', 'private, no-cache')
        return rows[0]?.count || refuse.notFound(null)
      },
      edit: ({ input }) => input,
      signOut: ({ response }) => response.clearCookie('theme'),
      submit: ({ input, response }) => {
        response.setHeader('Location', '/api/notes')
        response.setHeader('X-Input', JSON.stringify(input))
        return input
      },
      standard: store,
      stripe: store,
      github: store,
      acme: store,
      audit: () => null,
    },
  },
)

/** The edge of the internal caller `tests`. */
export const toNotes = edge(notes, { only: 'all', deadline: '60s' })

/** The system, under the base path `/api`. Pages on `origin` may call it with cookies. */
export function notesSystem(origin = 'https://app.example'): System {
  return system('notes', {
    services: [notesService],
    clients: [client('tests', { uses: [toNotes] })],
    http: { basePath: '/api', cors: { origins: [origin], credentials: true } },
  })
}

/** Every webhook accepts both secrets. */
export const SECRETS = [
  'whsec_CurrentSecretOfTheTests012345678',
  'whsec_PreviousSecretOfTheTests01234567',
] as const

/** The environment that `serve` needs for the webhooks. */
export const secretVariables: Readonly<Record<string, string>> = Object.fromEntries(
  ['STANDARD', 'STRIPE', 'GITHUB', 'ACME'].map((name) => [
    `HOLDFAST_WEBHOOK_SECRET_NOTES_${name}`,
    SECRETS.join(', '),
  ]),
)

/** A JSON request. */
export function json(
  method: string,
  body: unknown,
  headers: Record<string, string> = {},
): RequestInit {
  return {
    method,
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json', ...headers },
  }
}

/** Returns one field of a JSON response. */
export async function fieldOf(response: Response, name: string): Promise<unknown> {
  return Reflect.get(Object(await response.json()), name)
}
