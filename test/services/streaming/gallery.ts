/** A service with an upload, a download, a channel and a watched job. */
import { buffer } from 'node:stream/consumers'
import { type BasePrepareContext, job, type SqlExecutor } from 'holdfast'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { apiKey, type Authenticator } from 'holdfast/auth'
import {
  type Download,
  download,
  serverSentEvents,
  type UploadContext,
  watchJob,
  withUpload,
} from 'holdfast/http'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'

const Album = z.object({ album: z.string() })
const Photo = Album.extend({ title: z.string() })

export const MAX_BYTES = 300_000

export const gallery = contract(
  'gallery',
  {
    add: command({
      input: Photo,
      output: z.array(z.int()),
      idempotencyKey: ({ album, title }) => `${album}/${title}`,
      idempotencyScope: 'principal',
      http: {
        route: 'POST /photos/:album',
        upload: { maxBytes: MAX_BYTES, maxFiles: 2, contentTypes: ['image/*'], timeout: '2m' },
      },
    }),
    get: query({
      input: Album,
      output: download({ contentType: 'text/csv' }),
      http: { route: 'GET /photos/:album' },
    }),
    say: command({
      input: Album.extend({ texts: z.array(z.string()), to: z.string().optional() }),
      refuses: { rude: z.object({}) },
      idempotencyKey: ({ album, texts }) => `${album}/${texts[0]}`,
      idempotencyScope: 'principal',
      http: { route: 'POST /comments/:album' },
    }),
    comments: query({
      input: Album,
      output: serverSentEvents(z.string().min(1)),
      http: { route: 'GET /comments/:album' },
    }),
    print: command({ input: Album, output: z.string(), http: { route: 'POST /prints/:album' } }),
    progress: query({
      input: Album.extend({ id: z.string() }),
      output: serverSentEvents(z.object({ status: z.string(), done: z.int() })),
      http: { route: 'GET /prints/:album/:id' },
    }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string().optional() }) },
)

/** The parts of the handlers that a test can replace. */
export class Behavior {
  prepares = 0
  store = async ({ files }: UploadContext): Promise<number[]> => {
    const sizes: number[] = []
    for await (const { stream } of files) sizes.push((await buffer(stream)).length)
    return sizes
  }
  download: Download<unknown> | undefined
  print = async (): Promise<unknown> => undefined
}

const byKey = apiKey({
  header: 'x-tenant',
  toPrincipal: ({ credential }) => ({ id: 'ada', tenant: credential }),
})
const isOpen = ({ input }: { input: { album: string } }) => input.album !== 'private'
const albumOf = ({ input }: { input: { album: string } }) => input.album

export const HEADERS = { 'x-tenant': 'one' }

async function* listTitles({ read }: BasePrepareContext<SqlExecutor>, album: string) {
  yield 'title\n'
  const { rows } = await read((tx) =>
    tx.query<{ title: string }>('select title from photo where album = $1 order by 1', [album]),
  )
  for (const { title } of rows) yield `${title}\n`
}

interface Options {
  readonly authenticate?: Authenticator
  readonly isolation?: 'read committed' | 'serializable'
  readonly isSharded?: boolean
}

export function createGallery(
  behavior: Behavior,
  { authenticate = byKey, isolation = 'read committed', isSharded = false }: Options = {},
) {
  const plain = sql({ migrations: new URL('./migrations/', import.meta.url), isolation })
  const database: typeof plain = isSharded
    ? sharded(plain, { tables: { photo: 'album' }, shards: ['a', 'b'], buckets: 16 })
    : plain
  const shardBy = Object.fromEntries(
    Object.keys(gallery['~contract'].operations).map((name) => [name, albumOf]),
  )
  const print = job(gallery, database, {
    name: 'print',
    input: Album,
    ...(isSharded && { shardBy: albumOf }),
    async run({ progress }) {
      progress({ done: 1 })
      await behavior.print()
    },
  })
  const declared = service(gallery, database, {
    authenticate,
    authorize: {
      add: isOpen,
      get: isOpen,
      say: isOpen,
      comments: isOpen,
      print: isOpen,
      progress: isOpen,
    },
    jobs: [print],
    ...(isSharded && { shardBy }),
    handlers: {
      add: withUpload(
        async (context) => {
          behavior.prepares += 1
          return behavior.store(context)
        },
        async ({ tx, input, prepared, push }) => {
          await tx.query('insert into photo values ($1, $2, $3)', [
            input.album,
            input.title,
            prepared.join(),
          ])
          push.comments(input.album, input.title)
          return prepared
        },
      ),
      get: ({ input }) =>
        behavior.download ?? { body: (context) => listTitles(context, input.album) },
      say({ input: { album, texts, to = album }, push, refuse }) {
        for (const text of texts) push.comments(to, text)
        if (texts.includes('unreturned')) refuse.rude({})
        return texts.includes('rude') ? refuse.rude({}) : undefined
      },
      comments: ({ input }) => ({ channel: input.album }),
      print: async ({ jobs, input }) => (await jobs.enqueue(print, input)).id,
      progress: ({ input }) =>
        watchJob(print, input.id, ({ status, progress }) => ({
          status,
          done: progress?.done ?? 0,
        })),
    },
  })
  return system('studio', { services: [declared] })
}

/** Returns a multipart form, with the boundary `b`. */
export function formOf(...parts: readonly string[]): string {
  return `${parts.map((part) => `--b\r\n${part}\r\n`).join('')}--b--`
}

export const FORM_HEADERS = { ...HEADERS, 'content-type': 'multipart/form-data; boundary=b' }

export const textPart = (name: string, text: string): string =>
  `content-disposition: form-data; name="${name}"\r\n\r\n${text}`

export const filePart = (content: string, type = 'image/png', name = 'a.png'): string =>
  `content-disposition: form-data; name="file"; filename="${name}"\r\ncontent-type: ${type}\r\n\r\n${content}`

/** Waits inside a simulated process, where timers are virtual. */
export const sleep = (ms: number): Promise<void> =>
  new Promise((resolve) => void setTimeout(resolve, ms))
