/**
 * Words the counts in messages.
 */

/** Formats a count with its noun, such as `1 call` or `2 calls`. */
export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
