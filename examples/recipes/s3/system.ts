/**
 * Files in S3-compatible storage. Clients transfer them with presigned URLs, and no object is orphaned.
 *
 * The transaction that hands out an upload URL also enqueues the object's cleanup. Whatever happens
 * next, the object is either confirmed or deleted.
 */
import { AwsClient } from 'aws4fetch'
import { configuration, job, type SqlExecutor, type Use, withPrepare } from 'holdfast'
import { command, contract, query, requirePrincipal, service, sql, system } from 'holdfast/services'
import { jwt } from 'holdfast/jwt'
import { z } from 'zod'

const ById = z.object({ id: z.uuid() })

const documents = contract(
  'documents',
  {
    /** The client then sends the file to `url` with PUT and these headers. */
    begin: command({
      input: z.object({ size: z.int().min(1).max(100_000_000) }),
      output: ById.extend({ url: z.string(), headers: z.record(z.string(), z.string()) }),
      http: { route: 'POST /documents', status: 201 },
    }),
    confirm: command({
      input: ById,
      refuses: { missing: z.object({}) },
      http: { route: 'POST /documents/:id/confirmation', status: 204 },
    }),
    open: query({
      input: ById,
      output: z.null(),
      http: { route: 'GET /documents/:id', status: 302 },
    }),
    remove: command({ input: ById, http: { route: 'DELETE /documents/:id', status: 204 } }),
  },
  { principal: z.object({ id: z.string() }) },
)

const storage = configuration(
  'storage',
  z.object({
    S3_BUCKET_URL: z.url(),
    S3_REGION: z.string(),
    S3_ACCESS_KEY: z.string(),
    S3_SECRET_KEY: z.string(),
  }),
)

/** Returns a URL that allows this request for 15 minutes. Signing needs no network. */
async function presign(use: Use, method: string, id: string, headers = {}): Promise<string> {
  const {
    S3_BUCKET_URL,
    S3_REGION: region,
    S3_ACCESS_KEY: accessKeyId,
    S3_SECRET_KEY: secretAccessKey,
  } = use(storage)
  const client = new AwsClient({ service: 's3', region, accessKeyId, secretAccessKey })
  const aws = { signQuery: true, allHeaders: true }
  return (await client.sign(`${S3_BUCKET_URL}/${id}?X-Amz-Expires=900`, { method, headers, aws }))
    .url
}

/** Returns false if the object does not exist. */
async function request(
  use: Use,
  method: string,
  id: string,
  signal: AbortSignal,
): Promise<boolean> {
  const { ok, status } = await fetch(await presign(use, method, id), { method, signal })
  if (ok || status === 404) return ok
  throw new Error(`the storage answered ${method} with ${status}`)
}

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const cleanUp = job(documents, database, {
  name: 'cleanUp',
  input: ById,
  async run({ input: { id }, transaction, use, signal }) {
    // The row goes first, so that a late `confirm` fails instead of keeping a deleted object.
    const { rowCount } = await transaction(async ({ tx }) => {
      await tx.query('delete from documents where id = $1 and not is_stored', [id])
      return tx.query('select 1 from documents where id = $1', [id])
    })
    if (rowCount === 0) await request(use, 'DELETE', id, signal)
  },
})

async function isOwner({
  db,
  input,
  principal,
}: {
  db: SqlExecutor
  input: { id: string }
  principal: { id: string }
}) {
  return (
    (
      await db.query('select 1 from documents where id = $1 and owner = $2', [
        input.id,
        principal.id,
      ])
    ).rowCount === 1
  )
}

const documentsService = service(documents, database, {
  dependencies: [storage],
  jobs: [cleanUp],
  authenticate: jwt(),
  authorize: { begin: 'authenticated', confirm: isOwner, open: isOwner, remove: isOwner },
  handlers: {
    async begin({ tx, input, principal, jobs, use }) {
      const id = crypto.randomUUID()
      tx.defer('insert into documents values ($1, $2)', [id, requirePrincipal(principal).id])
      // The delay must outlast the URL, and an upload that starts just before the URL expires.
      await jobs.enqueue(cleanUp, { id }, { delay: '1d' })
      // The signature fixes the type and the size, and keeps the URL from replacing a confirmed file.
      const headers = { 'content-type': 'application/pdf', 'if-none-match': '*' }
      return {
        id,
        headers,
        url: await presign(use, 'PUT', id, { ...headers, 'content-length': input.size }),
      }
    },
    confirm: withPrepare(
      ({ input, use, signal }) => request(use, 'HEAD', input.id, signal),
      async ({ tx, input, prepared: exists, refuse }) => {
        const { rowCount } = await tx.query('update documents set is_stored = true where id = $1', [
          input.id,
        ])
        return exists && rowCount === 1 ? undefined : refuse.missing({})
      },
    ),
    async open({ input, use, response }) {
      response.setHeader('Location', await presign(use, 'GET', input.id))
      return null
    },
    async remove({ tx, input, jobs }) {
      tx.defer('delete from documents where id = $1', [input.id])
      await jobs.enqueue(cleanUp, input)
    },
  },
})

export const recipe = system('s3', { services: [documentsService] })
