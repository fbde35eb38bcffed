/**
 * The articles contract: articles with their tags, favorites and comments.
 */
import { event } from 'holdfast'
import { command, contract, query } from 'holdfast/services'
import { decodeCursor, download, serverSentEvents } from 'holdfast/http'
import { z } from 'zod'
import { About } from '../errors.ts'
import { PAGE_SIZE_MAX, Paging, Principal, text } from '../fields.ts'
import { Profile } from '../users/contract.ts'

const Authored = z.object({ author: Profile, createdAt: z.date(), updatedAt: z.date() })
const Comment = Authored.extend({ id: z.int(), body: z.string() })

/** An article without its body. */
const Preview = Authored.extend({
  slug: z.string(),
  title: z.string(),
  description: z.string(),
  tagList: z.array(z.string()),
  favorited: z.boolean(),
  favoritesCount: z.int(),
})

const OneArticle = z.object({ article: Preview.extend({ body: z.string() }) })
export const ArticleList = z.object({ articles: z.array(Preview), articlesCount: z.int() })

const Draft = z.object({
  title: text(200),
  description: text(500),
  body: text(100_000),
  tagList: z.array(text(60)).max(10).optional(),
})

const BySlug = z.object({ slug: z.string() })
const onArticle = { input: BySlug, output: OneArticle, refuses: { notFound: About } }

const ById = z.object({ id: z.uuid() })

const Change = z.object({ articleId: z.int(), authorId: z.uuid() })

export const articles = contract(
  'articles',
  {
    list: query({
      input: Paging.extend({
        tag: z.string().optional(),
        author: z.string().optional(),
        favorited: z.string().optional(),
      }),
      output: ArticleList,
      http: { route: 'GET /articles' },
    }),
    get: query({
      ...onArticle,
      http: { route: 'GET /articles/:slug', errorStatus: { notFound: 404 } },
    }),
    publish: command({
      input: z.object({ article: Draft }),
      output: OneArticle,
      http: { route: 'POST /articles', status: 201 },
    }),
    edit: command({
      input: BySlug.extend({ article: Draft.partial() }),
      output: OneArticle,
      refuses: { notFound: About, forbidden: About },
      http: { route: 'PUT /articles/:slug', errorStatus: { notFound: 404, forbidden: 403 } },
    }),
    remove: command({
      input: BySlug,
      refuses: { notFound: About, forbidden: About },
      http: {
        route: 'DELETE /articles/:slug',
        status: 204,
        errorStatus: { notFound: 404, forbidden: 403 },
      },
    }),
    tags: query({
      input: z.object({}),
      output: z.object({ tags: z.array(z.string()) }),
      http: { route: 'GET /tags', summary: 'The most common tags of recent articles' },
    }),

    favorite: command({
      ...onArticle,
      http: { route: 'POST /articles/:slug/favorite', errorStatus: { notFound: 404 } },
    }),
    unfavorite: command({
      ...onArticle,
      http: { route: 'DELETE /articles/:slug/favorite', errorStatus: { notFound: 404 } },
    }),

    comments: query({
      input: BySlug.extend({
        limit: z.int().min(1).max(PAGE_SIZE_MAX).default(PAGE_SIZE_MAX),
        cursor: z
          .string()
          .transform(decodeCursor)
          .pipe(z.tuple([z.int32()], 'is invalid'))
          .optional(),
      }),
      output: z.object({ comments: z.array(Comment), nextCursor: z.string().optional() }),
      refuses: { notFound: About },
      http: { route: 'GET /articles/:slug/comments', errorStatus: { notFound: 404 } },
    }),
    addComment: command({
      input: BySlug.extend({ comment: z.object({ body: text(2_000) }) }),
      output: z.object({ comment: Comment }),
      refuses: { notFound: About },
      http: { route: 'POST /articles/:slug/comments', status: 201, errorStatus: { notFound: 404 } },
    }),
    removeComment: command({
      input: BySlug.extend({ id: z.int32() }),
      refuses: { notFound: About, forbidden: About },
      http: {
        route: 'DELETE /articles/:slug/comments/:id',
        status: 204,
        errorStatus: { notFound: 404, forbidden: 403 },
      },
    }),

    startExport: command({
      input: z.object({}),
      output: ById,
      http: { route: 'POST /exports', status: 202 },
    }),
    exportProgress: query({
      input: ById,
      output: serverSentEvents(z.object({ status: z.string(), articles: z.int() })),
      refuses: { notFound: About },
      http: { route: 'GET /exports/:id/progress', errorStatus: { notFound: 404 } },
    }),
    exportFile: query({
      input: ById,
      output: download({ contentType: 'text/csv; charset=utf-8' }),
      refuses: { notFound: About },
      http: { route: 'GET /exports/:id', errorStatus: { notFound: 404 } },
    }),

    /** For other services: those of the articles that still exist, newest first. */
    previews: query({
      input: z.object({ ids: z.array(z.int32()).min(1).max(PAGE_SIZE_MAX) }),
      output: z.array(Preview),
    }),

    published: event({
      payload: Change.extend(BySlug.shape),
      orderingKey: (change) => change.authorId,
    }),
    removed: event({ payload: Change, orderingKey: (change) => change.authorId }),
  },
  { principal: Principal },
)
