/**
 * The delay that doubles after each failure.
 */

/**
 * Returns `firstMs`, doubled `doublings` times and limited to `maxMs`. It adds no jitter, because the
 * right amount depends on how many processes can fail together.
 */
export function exponentialBackoffMs(
  firstMs: number,
  doublings: number,
  maxMs: number = Infinity,
): number {
  return Math.min(maxMs, firstMs * 2 ** doublings)
}
