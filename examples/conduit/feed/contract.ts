/**
 * The feed contract: the articles of the authors whom a user follows.
 */
import { contract, query } from 'holdfast/services'
import { serverSentEvents } from 'holdfast/http'
import { z } from 'zod'
import { ArticleList } from '../articles/contract.ts'
import { Paging, Principal } from '../fields.ts'

export const feed = contract(
  'feed',
  {
    /** A user who has just followed an author must see that author's articles. */
    list: query({
      input: Paging,
      output: ArticleList,
      freshness: 'read-your-writes',
      http: { route: 'GET /articles/feed' },
    }),
    /** Announces each new article of the user's feed. */
    live: query({
      input: z.object({}),
      output: serverSentEvents(z.object({ slug: z.string() })),
      http: { route: 'GET /articles/feed/live' },
    }),
  },
  { principal: Principal },
)
