/** A blog: `feed` is a read model of `articles`, and `web` calls both. */
import { event, type SqlExecutor, subscribe, withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  type Freshness,
  query,
  service,
  sql,
  system,
  withCalls,
} from 'holdfast/services'
import { follow, stream, streamHistory } from 'holdfast/event-sourcing'
import { scatterGather, sharded } from 'holdfast/sharding'
import { z } from 'zod'

const Empty = z.object({})
const Title = z.object({ name: z.string() })
const Post = z.object({ names: z.array(z.string()) })
const db = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** The feed's handler fails for these names. */
export const failingNames = new Set<string>()

export const articles = contract('articles', {
  post: command({
    input: Post,
    idempotencyKey: ({ names }) => names[0] ?? 'none',
    http: { route: 'POST /articles' },
  }),
  plan: command({ input: Title }),
  revise: command({ input: Title, idempotencyKey: ({ name }) => name }),
  history: streamHistory(),
  posted: event({ payload: Title, orderingKey: ({ name }) => name }),
  revised: event({ payload: Title, orderingKey: ({ name }) => name }),
  planned: event({ payload: Title }),
})

const revisions = stream('revisions', {
  events: [articles.revised],
  initial: () => 0,
  evolve: () => 1,
})

const articlesService = service(articles, db, {
  streams: [revisions],
  authorize: { post: 'anyone' },
  handlers: {
    post: ({ input, emit }) => {
      for (const name of input.names) emit.posted({ name })
    },
    plan: ({ input, emit }) => {
      emit.planned(input)
      emit.posted(input, { delay: '20s' })
    },
    revise: async ({ input, streams }) => {
      await streams.append(revisions, input.name, [{ type: 'revised', data: input }], {
        expectedVersion: 0,
      })
    },
    history: ({ streams, input }) => streams.feed(revisions, input),
  },
})

async function store(tx: SqlExecutor, name: string): Promise<void> {
  if (failingNames.has(name)) throw new Error('the handler cannot store this name')
  await tx.query('insert into title values ($1) on conflict do nothing', [name])
}

async function listNames(tx: SqlExecutor, condition = 'true'): Promise<string[]> {
  const { rows } = await tx.query<{ name: string }>(`select name from title where ${condition}`)
  return rows.map(({ name }) => name)
}

interface Variant {
  readonly freshness?: Freshness
  readonly isSharded?: boolean
}

/** Declares the system. `backend` is the same without `web`. */
export function buildBlog({ freshness = 'read-your-writes', isSharded = false }: Variant = {}) {
  const list = { input: Empty, output: z.array(z.string()), refuses: { empty: Empty }, freshness }
  const feed = contract('feed', { list: query({ ...list, http: { route: 'GET /feed' } }) })
  const toArticles = edge(articles, { deadline: '3s', only: ['post', 'history'] })
  const feedService = isSharded
    ? service(feed, sharded(db, { tables: { title: 'name' }, buckets: 16, shards: ['a', 'b'] }), {
        authorize: { list: 'anyone' },
        shardBy: { list: 'all-shards' },
        handlers: {
          list: scatterGather({
            maxRowsPerShard: 100,
            scatter: ({ tx, owned }) => listNames(tx, owned('name')),
            gather: ({ rows }) => rows,
          }),
        },
        subscriptions: [
          subscribe(articles.posted, (each) => store(each.tx, each.event.name), {
            shardBy: (each) => each.event.name,
          }),
        ],
      })
    : service(feed, db, {
        uses: [toArticles],
        authorize: { list: 'anyone' },
        handlers: {
          list: withCalls(async ({ read, refuse }) => {
            const names = await read(listNames)
            return names.length > 0 ? names : refuse.empty({})
          }),
        },
        subscriptions: [subscribe(articles.posted, (each) => store(each.tx, each.event.name))],
        followers: [
          follow('revisions', { history: toArticles.history, events: [articles.revised] }, (each) =>
            store(each.tx, each.event.data.name),
          ),
        ],
      })
  const web = contract('web', {
    post: command({ input: Title, idempotencyKey: ({ name }) => name }),
    list: query(list),
  })
  const toFeed = edge(feed, { deadline: '3s' })
  const webService = service(web, db, {
    uses: [toArticles, toFeed],
    handlers: {
      post: withPrepare(
        ({ call, input }) => call(toArticles.post, { names: [input.name] }),
        () => {},
      ),
      list: withCalls(async ({ call }) => {
        const outcome = await call.outcome(toFeed.list, {})
        if ('error' in outcome) throw outcome.error
        return outcome.kind === 'ok' ? outcome.value : []
      }),
    },
  })
  const backend = system('blog', { services: [articlesService, feedService] })
  return {
    feed,
    web,
    backend,
    blog: system('blog', { services: [...backend.services, webService] }),
  }
}
