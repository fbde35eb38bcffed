/**
 * The feed service: joins who follows whom with who wrote what, which no other service can do.
 *
 * It copies only IDs from the events, so an edit, a favorite or a new bio needs no event.
 */
import { edge, requirePrincipal, service, sql, subscribe, withCalls } from 'holdfast'
import { articles } from '../articles/contract.ts'
import { authenticate } from '../tokens.ts'
import { users } from '../users/contract.ts'
import { feed } from './contract.ts'

const toArticles = edge(articles, { only: ['previews'], deadline: '3s' })

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export const feedService = service(feed, database, {
  uses: [toArticles],
  authenticate,
  authorize: { list: 'authenticated' },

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
    subscribe(articles.published, ({ tx, event: { articleId, authorId } }) => {
      tx.defer('insert into entries values ($1, $2)', [articleId, authorId])
    }),
    subscribe(articles.removed, ({ tx, event: { articleId } }) => {
      tx.defer('delete from entries where article_id = $1', [articleId])
    }),
  ],
})
