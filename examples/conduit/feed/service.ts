/**
 * The feed service: joins who follows whom with who wrote what, which no other service can do.
 *
 * It copies only IDs from the events, so an edit, a favorite or a new bio needs no event.
 */
import { job, subscribe } from 'holdfast'
import { edge, requirePrincipal, service, sql, withCalls } from 'holdfast/services'
import { z } from 'zod'
import { articles } from '../articles/contract.ts'
import { authenticate } from '../tokens.ts'
import { users } from '../users/contract.ts'
import { feed } from './contract.ts'

const toArticles = edge(articles, { only: ['previews'], deadline: '3s' })

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** An author can have more followers than fit in a transaction. Each page commits with its checkpoint. */
const announce = job(feed, database, {
  name: 'announce',
  input: z.object({ authorId: z.uuid(), slug: z.string() }),
  checkpoint: z.uuid(),
  async run({ input: { authorId, slug }, checkpoint, transaction }) {
    let after = checkpoint
    do {
      after = await transaction(async ({ tx, push, saveCheckpoint }) => {
        const { rows } = await tx.query<{ id: string }>(
          `select follower_id as id from follows where author_id = $1 and follower_id > $2 order by 1 limit 500`,
          [authorId, after ?? '0'.repeat(32)],
        )
        for (const { id } of rows) push.live(id, { slug })
        const last = rows.at(-1)?.id
        if (last !== undefined) await saveCheckpoint(last)
        return last
      })
    } while (after !== undefined)
  },
})

export const feedService = service(feed, database, {
  uses: [toArticles],
  jobs: [announce],
  authenticate,
  authorize: { list: 'authenticated', live: 'authenticated' },

  handlers: {
    list: withCalls(async ({ input, principal, read, call }) => {
      const { rows } = await read((tx) =>
        tx.query<{ ids: number[]; count: number }>(
          `with feed as (
             select article_id from entries join follows using (author_id) where follower_id = $1
           )
           select array(select * from feed order by 1 desc limit $2 offset $3) as ids,
                  (select count(*)::int from feed) as count`,
          [requirePrincipal(principal).id, input.limit, input.offset],
        ),
      )
      const { ids = [], count = 0 } = rows[0] ?? {}
      const previews = ids.length === 0 ? [] : await call(toArticles.previews, { ids })
      return { articles: previews, articlesCount: count }
    }),

    live: ({ principal }) => ({ channel: requirePrincipal(principal).id }),
  },

  subscriptions: [
    subscribe(users.followed, ({ tx, event: { followerId, authorId } }) => {
      tx.defer('insert into follows values ($1, $2) on conflict do nothing', [followerId, authorId])
    }),
    subscribe(users.unfollowed, ({ tx, event: { followerId, authorId } }) => {
      tx.defer('delete from follows where follower_id = $1 and author_id = $2', [
        followerId,
        authorId,
      ])
    }),
    subscribe(articles.published, async ({ tx, jobs, event: { articleId, authorId, slug } }) => {
      tx.defer('insert into entries values ($1, $2)', [articleId, authorId])
      await jobs.enqueue(announce, { authorId, slug })
    }),
    subscribe(articles.removed, ({ tx, event: { articleId } }) => {
      tx.defer('delete from entries where article_id = $1', [articleId])
    }),
  ],
})
