/**
 * The database of the articles service, and its longer queries.
 */
import { kysely } from 'holdfast/kysely'
import { expressionBuilder, type Generated, type Kysely, sql } from 'kysely'

interface Tables {
  readonly articles: {
    readonly id: Generated<number>
    readonly slug: string
    readonly author_id: string
    readonly title: string
    readonly description: string
    readonly body: string
    readonly tags: string[]
    readonly created_at: Generated<Date>
    readonly updated_at: Generated<Date>
  }
  readonly export_parts: {
    readonly user_id: string
    readonly export_id: string
    readonly position: number
    readonly csv: string
  }
  readonly favorites: { readonly article_id: number; readonly user_id: string }
  readonly comments: {
    readonly id: Generated<number>
    readonly article_id: number
    readonly author_id: string
    readonly body: string
    readonly created_at: Generated<Date>
  }
}

export type Tx = Kysely<Tables>

export const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })

/** A comment cannot be edited. */
export const COMMENT_COLUMNS = [
  'id',
  'body',
  'author_id',
  'created_at as createdAt',
  'created_at as updatedAt',
] as const

/** Selects articles without their bodies, newest first, as a viewer sees them. */
export function selectPreviews(tx: Tx, viewerId: string | null = null) {
  const favorites = sql`favorites where article_id = articles.id`
  return tx
    .selectFrom('articles')
    .select(['slug', 'title', 'description', 'author_id', 'tags as tagList'])
    .select(['created_at as createdAt', 'updated_at as updatedAt'])
    .select(sql<number>`(select count(*)::int from ${favorites})`.as('favoritesCount'))
    .select(
      sql<boolean>`exists (select from ${favorites} and user_id = ${viewerId})`.as('favorited'),
    )
    .orderBy('id', 'desc')
}

export function selectArticle(tx: Tx, slug: string, viewerId: string | undefined) {
  return selectPreviews(tx, viewerId).select('body').where('slug', '=', slug)
}

/** Selects what a handler needs in order to find an article and check its owner. */
export function selectHead(tx: Tx, slug: string) {
  return tx.selectFrom('articles').select(['id', 'author_id', 'title']).where('slug', '=', slug)
}

interface Search {
  readonly limit: number
  readonly offset: number
  readonly tag?: string | undefined
  readonly authorId: string | undefined
  readonly favoritedById: string | undefined
}

/** Returns one page of the matching articles, and the number of all of them. */
export async function searchArticles(tx: Tx, search: Search, viewerId: string | undefined) {
  const { limit, offset, tag, authorId, favoritedById } = search
  const eb = expressionBuilder<Tables, 'articles'>()
  const favorites = eb.selectFrom('favorites').select('article_id')
  const matches = eb.and([
    ...(tag === undefined ? [] : [eb('tags', '@>', eb.val([tag]))]),
    ...(authorId === undefined ? [] : [eb('author_id', '=', authorId)]),
    ...(favoritedById === undefined
      ? []
      : [eb('id', 'in', favorites.where('user_id', '=', favoritedById))]),
  ])
  const [rows, { count }] = await Promise.all([
    selectPreviews(tx, viewerId).where(matches).limit(limit).offset(offset).execute(),
    tx
      .selectFrom('articles')
      .select(sql<number>`count(*)::int`.as('count'))
      .where(matches)
      .executeTakeFirstOrThrow(),
  ])
  return { rows, count }
}

/** Reads only recent articles, so that its cost does not grow with the site. */
export async function listPopularTags(tx: Tx): Promise<string[]> {
  const { rows } = await sql<{ tag: string }>`
    select tag from (select tags from articles order by id desc limit 1000) recent, unnest(tags) tag
    group by tag order by count(*) desc, tag limit 100`.execute(tx)
  return rows.map(({ tag }) => tag)
}
