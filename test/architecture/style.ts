/**
 * Rules from STYLE.md that the linter and the compiler cannot check.
 */
import { readFileSync } from 'node:fs'
import { allOf, forbid, isCode, isInFolder, isPackageSource, isTest, type Rule } from './rule.ts'
import { codeOf, commentsOf, lineAt } from './source.ts'

/** Words that the project once used in place of standard terms. A few also have an ordinary meaning. */
export const RETIRED_TERMS: ReadonlySet<string> = new Set(
  readFileSync(new URL('./retired-terms.txt', import.meta.url), 'utf8').match(/\S+/g),
)

const RETIRED_TERMS_PER_1000_LINES_MAX = 1

/** The number of files that a failure of `retiredTermsAreRare` lists. */
const LISTED_FILES_MAX = 20

/** Retired terms are rare in paths, identifiers, comments and documentation. */
export const retiredTermsAreRare: Rule = {
  appliesTo: ({ path }) => /\.(m?[jt]sx?|md|sql)$/.test(path),
  check(sources) {
    const files = sources.map(({ path, text }) => ({
      path,
      lines: text.split('\n').length,
      terms: splitWords(`${path}\n${text}`).filter((word) => RETIRED_TERMS.has(word)),
    }))
    const count = files.reduce((sum, { terms }) => sum + terms.length, 0)
    const lines = files.reduce((sum, file) => sum + file.lines, 0)
    if (count * 1_000 <= lines * RETIRED_TERMS_PER_1000_LINES_MAX) return []
    return [
      `Found ${count} retired terms in ${lines} lines. The limit is ${RETIRED_TERMS_PER_1000_LINES_MAX} per 1,000.`,
      ...files
        .filter(({ terms }) => terms.length > 0)
        .toSorted((a, b) => b.terms.length - a.terms.length)
        .slice(0, LISTED_FILES_MAX)
        .map(({ path, terms }) => `${path}: ${terms.length} (${[...new Set(terms)].join(', ')})`),
    ]
  },
}

/** The lowercase words of a text. A camelCase identifier counts as several words. */
function splitWords(text: string): readonly string[] {
  const spaced = text.replaceAll(/([a-z])([A-Z])/g, '$1 $2')
  return spaced.toLowerCase().match(/[a-z]+/g) ?? []
}

/** A source file starts with a header comment. */
export const filesHaveHeaders: Rule = {
  appliesTo: isPackageSource,
  check: (sources) =>
    sources
      .filter(({ text }) => !isProse(/^\/\*\*([\s\S]*?)\*\//.exec(text)?.[1] ?? ''))
      .map(({ path }) => `${path}:1: add a header comment that says what the module is`),
}

const DECLARATION_KIND = 'function|class|abstract class|interface|const|type'
const EXPORT = new RegExp(
  String.raw`(?:/\*\*((?:(?!\*/)[\s\S])*)\*/\s*\n)?^export (?:async )?(?:${DECLARATION_KIND})\*? ([\w$]+)`,
  'gm',
)

/** Every export has a documentation comment. Overloads share the comment of the first signature. */
export const exportsAreDocumented: Rule = {
  appliesTo: isPackageSource,
  check: (sources) =>
    sources.flatMap(({ path, text }) => {
      const seen = new Set<string>()
      return [...text.matchAll(EXPORT)].flatMap(({ 1: doc = '', 2: name = '', index, 0: all }) => {
        if (seen.has(name)) return []
        seen.add(name)
        const line = lineAt(text, index + all.length)
        return isProse(doc) ? [] : [`${path}:${line}: document ${name}`]
      })
    }),
}

/** True if the comment's first paragraph has at least two words and ends with punctuation. */
function isProse(doc: string): boolean {
  const text = doc.replaceAll(/^\s*\* ?/gm, '').trim()
  const first = text.split(/\n\s*\n|\s@\w/)[0]?.trim() ?? ''
  return first.split(/\s+/).length >= 2 && /[.:?!][`')]?$/.test(first)
}

/** A comment about unfinished work cites an issue. */
export const unfinishedWorkCitesAnIssue: Rule = {
  appliesTo: () => true,
  check: forbid(commentsOf, /\bFIXME\b|\bTODO\b(?! ?\(?#\d)/g, 'finish it or cite an issue'),
}

/** There are no default exports, except in the test reporter, where Node.js requires one. */
export const exportsAreNamed: Rule = {
  appliesTo: (source) => isCode(source) && source.path !== 'tools/test/reporter.ts',
  check: forbid(codeOf, /\bexport default\b|\bas default\b/g, 'use a named export'),
}

// "Shared database" and "shared transaction" are the names of failure modes.
const GENERIC_NAME =
  /(^|[/-])(utils?|helpers?|common|misc|managers?|shared(?!-(?:database|transaction)\.))(-|\/|\.)/

/** A file is named after what it contains. */
export const fileNamesAreSpecific: Rule = {
  appliesTo: () => true,
  check: (sources) =>
    sources
      .filter(({ path }) => GENERIC_NAME.test(path))
      .map(({ path }) => `${path}: name it after what it contains`),
}

/** A test is filed with the others of its subject, and not by how its bug was found. */
export const testsAreFiledBySubject: Rule = {
  appliesTo: (source) => isTest(source) || isInFolder(source, ['test']),
  check: (sources) =>
    sources
      .filter(({ path }) => /\/(regressions|cases)\//.test(path))
      .map(({ path }) => `${path}: move it to the file or the folder of its subject`),
}

/** No file contains a path of its author's machine, and the packages do not assume a temporary folder. */
export const pathsArePortable: Rule = {
  appliesTo: () => true,
  check: allOf(
    forbid(String, /(?<![\w.])\/(?:work|root|home)\/\w/g, 'use a path relative to the repository'),
    (sources) =>
      forbid(String, /(?<![\w.])\/tmp\//g, 'use tmpdir()')(sources.filter(isPackageSource)),
  ),
}

const NUMBERED_INVARIANT = /^\s*(?:\*|--|\/\/) +(?:[A-Z]\d{1,2}\. |Invariant [A-Z]\d{1,2}\b)/gm

const INVARIANT_NAME = /(?<=^(?: \*|--) {3})[a-z][a-z\d]*(?:-[a-z\d]+)+(?=: )/gm

/** Each invariant has a name that no other has, so that a search finds it. */
export const invariantsHaveUniqueNames: Rule = {
  appliesTo: ({ path }) => /\.(ts|sql)$/.test(path),
  check: allOf(
    forbid((text) => text, NUMBERED_INVARIANT, 'give the invariant a name'),
    (sources) => {
      const defined = sources.flatMap(({ path, text }) =>
        Array.from(text.matchAll(INVARIANT_NAME), ([name]) => ({ name, path })),
      )
      return [...Map.groupBy(defined, ({ name }) => name)]
        .filter(([, places]) => places.length > 1)
        .map(
          ([name, places]) =>
            `${name} is defined in ${places.map(({ path }) => path).join(' and ')}`,
        )
    },
  ),
}
