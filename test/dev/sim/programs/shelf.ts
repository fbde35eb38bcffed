/**
 * An unmodified program that responds immediately, apart from its simulated CPU cost.
 */

/** Responds with the remaining stock. */
export function fetch(): Response {
  return Response.json({ left: 7 })
}
