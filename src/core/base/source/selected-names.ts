/**
 * Finds the names by which a function can select fields from a database. Unlike those of variables, they survive a
 * minifier.
 */
import { is, listGroups, splitAtCommas, type Token } from './tokens.ts'

const SELECTING_WORDS = ['select', 'returning', 'columns']

/** Returns the words of each query in SQL, and the names in a `select` of Prisma, Drizzle or Kysely. */
export function findSelectedNames(tokens: readonly Token[]): ReadonlySet<string> {
  const names = listGroups(tokens).flatMap((group) =>
    group.flatMap((token, at) => {
      if (isText(token)) return /\b(select|returning)\b/i.test(token.text) ? wordsOf(token) : []
      const before = group[is(group[at - 1], ':') ? at - 2 : at - 1]
      return is(before, ...SELECTING_WORDS) ? namesOf(token) : []
    }),
  )
  return new Set(names)
}

function isText({ kind }: Token): boolean {
  return kind === 'string' || kind === 'template'
}

function wordsOf({ text }: Token): string[] {
  // A minifier writes a line break as an escape.
  return text.replaceAll(/\\[nrt]/g, ' ').match(/[a-z_]\w*/gi) ?? []
}

/** Returns the keys of an object, and the words of the strings in a list. */
function namesOf(token: Token): string[] {
  if (isText(token)) return wordsOf(token)
  if (token.kind !== '{') return token.inner.flatMap(namesOf)
  return splitAtCommas(token.inner).flatMap(([key]) => (key?.kind === 'word' ? key.text : []))
}
