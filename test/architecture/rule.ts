/**
 * The type of an architecture rule, and the functions from which rules are built.
 *
 * A rule is a pure function of file contents, so a test can pass it a made-up file and check that it fails.
 */
import { importsOf, lineAt, type Source } from './source.ts'

/** The source folder of the `holdfast` package. */
export const RUNTIME = 'src'

/** The source folder of the `holdfast-dev` package. */
export const DEV = 'packages/dev/src'

/** Returns one message per violation, with its location and how to fix it. */
export type Check = (sources: readonly Source[]) => readonly string[]

/** A check, and the files that it applies to. */
export interface Rule {
  readonly appliesTo: (source: Source) => boolean
  readonly check: Check
}

/** Runs a rule on the sources that it applies to. */
export function findViolations(rule: Rule, sources: readonly Source[]): readonly string[] {
  return rule.check(sources.filter(rule.appliesTo))
}

/** True for any TypeScript file. */
export const isCode = ({ path }: Source): boolean => path.endsWith('.ts')

/** True for a test file. */
export const isTest = ({ path }: Source): boolean => path.endsWith('.test.ts')

/** True if the file is in one of the folders, at any depth. */
export const isInFolder = ({ path }: Source, folders: readonly string[]): boolean =>
  folders.some((folder) => path.startsWith(`${folder}/`))

/** True for a module that is published in one of the packages. */
export const isPackageSource = (source: Source): boolean =>
  isInFolder(source, [RUNTIME, DEV]) && isCode(source) && !isTest(source)

/** A check that reports each import for which `findProblem` returns a message. */
export function eachImport(
  findProblem: (source: Source, specifier: string) => string | undefined,
): Check {
  return (sources) =>
    sources
      .filter(({ path }) => !path.endsWith('.sql'))
      .flatMap((source) =>
        importsOf(source.text).flatMap((specifier) => {
          const problem = findProblem(source, specifier)
          return problem === undefined ? [] : [`${source.path}: imports ${specifier}: ${problem}`]
        }),
      )
}

/** A check that reports each match of `pattern` in the part of a file that `view` keeps. */
export function forbid(view: (text: string) => string, pattern: RegExp, fix: string): Check {
  return (sources) =>
    sources.flatMap(({ path, text }) =>
      [...view(text).matchAll(pattern)].map(
        ({ 0: found, index }) => `${path}:${lineAt(text, index)}: ${found.trim()}: ${fix}`,
      ),
    )
}

/** A check that reports the violations of all the given checks. */
export function allOf(...checks: readonly Check[]): Check {
  return (sources) => checks.flatMap((check) => check(sources))
}
