/** Runs `articles` and `feed` on PostgreSQL, behind one public port. */
import { type Freshness, serve } from 'holdfast/services'
import { buildBlog } from './system.ts'

/** Starts the two services, each on a database from `createDatabase`. */
export async function startBlog(
  createDatabase: (service: string) => Promise<string>,
  freshness: Freshness,
): Promise<AsyncDisposable & { readonly origin: string }> {
  const running = await serve(buildBlog({ freshness }).backend, {
    environment: {
      PORT: '0',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_LOG_LEVEL: 'error',
      DATABASE_URL_ARTICLES: await createDatabase('articles'),
      DATABASE_URL_FEED: await createDatabase('feed'),
    },
  })
  return { origin: running.origin, [Symbol.asyncDispose]: async () => running.drain() }
}
