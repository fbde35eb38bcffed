/**
 * An unmodified program that exports only a `fetch` handler.
 */
import { next } from './counter.ts'

/** Responds with the request body and the number of requests so far. */
export async function fetch(request: Request): Promise<Response> {
  return Response.json({ count: next(), body: await request.json() })
}
