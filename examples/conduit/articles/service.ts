/**
 * The articles service. It stores only the ID of an author, and asks the users service for the rest.
 *
 * A command makes that call before its transaction, so it changes nothing if the call fails.
 */
import { withPrepare } from 'holdfast'
import { type PrepareContext, requirePrincipal, service, withCalls } from 'holdfast/services'
import { readPage, watchJob } from 'holdfast/http'
import { sql } from 'kysely'
import { authenticate } from '../tokens.ts'
import { getAuthor, toUsers, withAuthors } from './authors.ts'
import { articles } from './contract.ts'
import {
  COMMENT_COLUMNS,
  database,
  listPopularTags,
  searchArticles,
  selectArticle,
  selectHead,
  selectPreviews,
  type Tx,
} from './database.ts'
import { exportArticles, selectPart, streamExport } from './exports.ts'

const ARTICLE = { subject: 'article' }
const COMMENT = { subject: 'comment' }
const EXPORT = { subject: 'export' }

export const articlesService = service(articles, database, {
  uses: [toUsers],
  jobs: [exportArticles],
  authenticate,
  // The handlers check ownership, in the transaction that makes the change.
  authorize: {
    list: 'anyone',
    get: 'anyone',
    publish: 'authenticated',
    edit: 'authenticated',
    remove: 'authenticated',
    tags: 'anyone',
    favorite: 'authenticated',
    unfavorite: 'authenticated',
    comments: 'anyone',
    addComment: 'authenticated',
    removeComment: 'authenticated',
    startExport: 'authenticated',
    exportProgress: 'authenticated',
    exportFile: 'authenticated',
  },

  handlers: {
    list: withCalls(async ({ input, principal, read, call }) => {
      const [authorId, favoritedById] = await Promise.all(
        [input.author, input.favorited].map(async (username) =>
          username === undefined ? undefined : call(toUsers.findId, { username }),
        ),
      )
      if (authorId === null || favoritedById === null) return { articles: [], articlesCount: 0 }
      const search = { ...input, authorId, favoritedById }
      const { rows, count } = await read((tx) => searchArticles(tx, search, principal?.id))
      return { articles: await withAuthors(call, rows), articlesCount: count }
    }),

    get: withCalls(async ({ input, principal, read, call, refuse }) => {
      const rows = await read((tx) => selectArticle(tx, input.slug, principal?.id).execute())
      const [article] = await withAuthors(call, rows)
      return article === undefined ? refuse.notFound(ARTICLE) : { article }
    }),

    previews: withCalls(async ({ input, principal, read, call }) => {
      const rows = await read((tx) =>
        selectPreviews(tx, principal?.id).where('id', 'in', input.ids).execute(),
      )
      return withAuthors(call, rows)
    }),

    publish: withPrepare(
      ({ call, principal }) => getAuthor(call, requirePrincipal(principal).id),
      async ({ tx, input, principal, prepared: author, emit }) => {
        const authorId = requirePrincipal(principal).id
        const { tagList, ...draft } = input.article
        const slug = createSlug(draft.title)
        const { id } = await tx
          .insertInto('articles')
          .values({ ...draft, slug, tags: [...new Set(tagList)], author_id: authorId })
          .returning('id')
          .executeTakeFirstOrThrow()
        emit.published({ articleId: id, authorId, slug })
        const article = await selectArticle(tx, slug, authorId).executeTakeFirstOrThrow()
        return { article: { ...article, author } }
      },
    ),

    edit: withPrepare(
      ({ call, principal }) => getAuthor(call, requirePrincipal(principal).id),
      async ({ tx, input, principal, prepared: author, refuse }) => {
        const head = await selectHead(tx, input.slug).forUpdate().executeTakeFirst()
        if (head === undefined) return refuse.notFound(ARTICLE)
        if (head.author_id !== principal?.id) return refuse.forbidden(ARTICLE)
        const { title = head.title, description, body, tagList } = input.article
        const slug = title === head.title ? input.slug : createSlug(title)
        const tags = tagList && [...new Set(tagList)]
        await tx
          .updateTable('articles')
          .set({ slug, title, description, body, tags, updated_at: sql`now()` })
          .where('id', '=', head.id)
          .execute()
        const article = await selectArticle(tx, slug, principal.id).executeTakeFirstOrThrow()
        return { article: { ...article, author } }
      },
    ),

    remove: async ({ tx, input, principal, emit, refuse }) => {
      const head = await selectHead(tx, input.slug).forUpdate().executeTakeFirst()
      if (head === undefined) return refuse.notFound(ARTICLE)
      if (head.author_id !== principal?.id) return refuse.forbidden(ARTICLE)
      await tx.deleteFrom('articles').where('id', '=', head.id).execute()
      emit.removed({ articleId: head.id, authorId: head.author_id })
      return undefined
    },

    tags: async ({ tx }) => ({ tags: await listPopularTags(tx) }),

    favorite: withPrepare(
      findAuthor,
      async ({ tx, input, principal, prepared: author, refuse }) => {
        const userId = requirePrincipal(principal).id
        const head = await selectHead(tx, input.slug).forKeyShare().executeTakeFirst()
        if (head === undefined || author === undefined) return refuse.notFound(ARTICLE)
        await tx
          .insertInto('favorites')
          .values({ article_id: head.id, user_id: userId })
          .onConflict((conflict) => conflict.doNothing())
          .execute()
        const article = await selectArticle(tx, input.slug, userId).executeTakeFirstOrThrow()
        return { article: { ...article, author } }
      },
    ),

    unfavorite: withPrepare(
      findAuthor,
      async ({ tx, input, principal, prepared: author, refuse }) => {
        const userId = requirePrincipal(principal).id
        const head = await selectHead(tx, input.slug).forKeyShare().executeTakeFirst()
        if (head === undefined || author === undefined) return refuse.notFound(ARTICLE)
        await tx
          .deleteFrom('favorites')
          .where('article_id', '=', head.id)
          .where('user_id', '=', userId)
          .execute()
        const article = await selectArticle(tx, input.slug, userId).executeTakeFirstOrThrow()
        return { article: { ...article, author } }
      },
    ),

    comments: withCalls(async ({ input, read, call, refuse }) => {
      const head = await read((tx) => selectHead(tx, input.slug).executeTakeFirst())
      if (head === undefined) return refuse.notFound(ARTICLE)
      const [afterId] = input.cursor ?? [0]
      const { items, nextCursor } = await readPage({
        limit: input.limit,
        read: (count) =>
          read((tx) =>
            tx
              .selectFrom('comments')
              .select(COMMENT_COLUMNS)
              .where('article_id', '=', head.id)
              .where('id', '>', afterId)
              .orderBy('id')
              .limit(count)
              .execute(),
          ),
        keyOf: ({ id }) => [id],
      })
      return { comments: await withAuthors(call, items), nextCursor: nextCursor ?? undefined }
    }),

    addComment: withPrepare(
      ({ call, principal }) => getAuthor(call, requirePrincipal(principal).id),
      async ({ tx, input, principal, prepared: author, refuse }) => {
        const authorId = requirePrincipal(principal).id
        const head = await selectHead(tx, input.slug).forKeyShare().executeTakeFirst()
        if (head === undefined) return refuse.notFound(ARTICLE)
        const comment = await tx
          .insertInto('comments')
          .values({ ...input.comment, article_id: head.id, author_id: authorId })
          .returning(COMMENT_COLUMNS)
          .executeTakeFirstOrThrow()
        return { comment: { ...comment, author } }
      },
    ),

    removeComment: async ({ tx, input, principal, refuse }) => {
      const head = await selectHead(tx, input.slug).executeTakeFirst()
      if (head === undefined) return refuse.notFound(ARTICLE)
      const comment = await tx
        .deleteFrom('comments')
        .where('article_id', '=', head.id)
        .where('id', '=', input.id)
        .returning('author_id')
        .executeTakeFirst()
      if (comment === undefined) return refuse.notFound(COMMENT)
      // A refusal rolls the deletion back.
      return comment.author_id === principal?.id ? undefined : refuse.forbidden(COMMENT)
    },

    startExport: ({ jobs, principal }) =>
      jobs.enqueue(exportArticles, {}, { uniqueKey: requirePrincipal(principal).id }),

    exportProgress: async ({ jobs, input, principal, refuse }) => {
      const found = await jobs.get(exportArticles, input.id)
      if (found?.enqueuedBy !== requirePrincipal(principal).id) return refuse.notFound(EXPORT)
      return watchJob(exportArticles, input.id, ({ status, progress }) => ({
        status,
        articles: progress?.done ?? 0,
      }))
    },

    exportFile: async ({ tx, jobs, input: { id }, principal, refuse }) => {
      const userId = requirePrincipal(principal).id
      const found = await jobs.get(exportArticles, id)
      if (found?.enqueuedBy !== userId || found.result === undefined) return refuse.notFound(EXPORT)
      const { parts } = found.result
      const isReplaced =
        parts > 0 && (await selectPart(tx, userId, id, 0).executeTakeFirst()) === undefined
      if (isReplaced) return refuse.notFound(EXPORT)
      return {
        fileName: 'articles.csv',
        body: (context) => streamExport(context, userId, id, parts),
      }
    },
  },
})

async function findAuthor({ input, read, call }: PrepareContext<{ slug: string }, Tx>) {
  const head = await read((tx) => selectHead(tx, input.slug).executeTakeFirst())
  return head && getAuthor(call, head.author_id)
}

/** The random suffix lets articles share a title, and keeps a slug from being `feed`. */
function createSlug(title: string): string {
  const words = title.toLowerCase().match(/[a-z\d]+/g) ?? []
  return [...words, crypto.randomUUID().slice(-12)].join('-')
}
