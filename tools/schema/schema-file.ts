/**
 * Puts `schema.sql` together: the tour, then the tables by subject, and then the functions.
 */
import assert from 'node:assert/strict'
import { ALL_SCRIPTS, type Catalog, type Described, readCatalog } from './catalog.ts'
import { NOTES } from './notes.ts'
import {
  findSources,
  formatComment,
  formatRelation,
  formatRoutine,
  formatTrigger,
} from './statements.ts'
import { FUNCTION_GROUPS, INTRODUCTION, OTHER_FUNCTIONS, SUBJECTS } from './tour.ts'

/** Relative to the repository's root. */
export const SCHEMA_FILE = 'src/core/schema/schema.sql'

/** The command that writes the file. */
export const COMMAND = 'npm run docs -- schema'

const SETUP = `create schema hf;
-- Some functions precede the tables that they read.
set check_function_bodies = off;`

const RULE = `-- ${'='.repeat(117)}`

const formatHeading = (title: string): string => `\n${RULE}\n-- ${title}\n${RULE}`

const namesIn = (text: string): string[] => text.match(/(?<=\bhf\.)\w+/g) ?? []

/** Returns what is wrong with the hand-written parts, given the objects that exist. */
function findProblems({ relations, routines }: Catalog): string[] {
  const indexes = relations.flatMap((table) => table.indexes)
  const objects = new Set([...relations, ...indexes, ...routines].map(({ name }) => name))
  const columns = new Set(
    relations.flatMap((table) => table.columns.map(({ name }) => `${table.name}.${name}`)),
  )
  const toured = new Set(SUBJECTS.flatMap(({ text }) => namesIn(text)))
  const mentioned = [...toured, ...FUNCTION_GROUPS.flatMap(({ text }) => namesIn(text))]
  return [
    ...relations
      .filter(({ name }) => !toured.has(name))
      .map(({ name }) => `tools/schema/tour.ts does not mention hf.${name}.`),
    ...mentioned
      .filter((name) => !objects.has(name))
      .map((name) => `tools/schema/tour.ts mentions hf.${name}, which does not exist.`),
    ...[...NOTES.keys()]
      .filter((name) => !objects.has(name) && !columns.has(name))
      .map((name) => `tools/schema/notes.ts explains hf.${name}, which does not exist.`),
  ]
}

function annotate<T extends Described>(object: T, prefix = ''): T {
  return { ...object, comment: NOTES.get(prefix + object.name) ?? object.comment }
}

/** Gives the objects the comments of `NOTES`. */
function withNotes({ relations, routines, triggers }: Catalog): Catalog {
  return {
    relations: relations.map((table) => ({
      ...annotate(table),
      columns: table.columns.map((column) => annotate(column, `${table.name}.`)),
      indexes: table.indexes.map((index) => annotate(index)),
    })),
    routines: routines.map((routine) => annotate(routine)),
    triggers,
  }
}

/** Returns the parts of the file that create objects. Each object is in the first place that names or needs it. */
function formatObjects({ relations, routines, triggers }: Catalog): string[] {
  const sources = findSources(ALL_SCRIPTS)
  const remaining = new Set<Described>([...relations, ...routines])

  const takeRoutines = (isWanted: (name: string) => boolean): string[] =>
    routines
      .filter((routine) => isWanted(routine.name) && remaining.delete(routine))
      .map((routine) => {
        const source = sources.get(routine.name)
        assert.ok(source, `No statement of a migration creates hf.${routine.name}.`)
        const callers = triggers.filter(({ calls }) => calls === routine.name)
        return [formatRoutine(routine, source), ...callers.map(formatTrigger)].join('\n')
      })

  const takeRelation = (wanted: string): string[] => {
    const relation = relations.find(({ name }) => name === wanted)
    if (relation === undefined || !remaining.delete(relation)) return []
    const needed = takeRoutines((name) => relation.calls.includes(name))
    return [...needed, formatRelation(relation, triggers)]
  }

  const tables = SUBJECTS.flatMap(({ title, text }) => [
    formatHeading(`Tables: ${title}`),
    ...namesIn(text).flatMap(takeRelation),
  ])
  const functions = [...FUNCTION_GROUPS, OTHER_FUNCTIONS].flatMap(({ title, text, names }) => {
    const parts = takeRoutines((name) => names.test(name))
    if (parts.length === 0) return []
    return [formatHeading(`Functions: ${title}`), formatComment(text), ...parts]
  })
  return [...tables, ...functions]
}

/** Returns the text of the file. Throws if the tour or the notes do not match the database. */
export async function generateSchemaFile(): Promise<string> {
  const catalog = await readCatalog()
  const problems = findProblems(catalog)
  if (problems.length > 0)
    throw new Error([...problems, `Correct that, and run \`${COMMAND}\`.`].join('\n'))

  const parts = [
    formatComment(INTRODUCTION),
    formatHeading('A tour of the tables'),
    ...SUBJECTS.map(({ title, text }) => `-- ${title.toUpperCase()}\n${formatComment(text)}`),
    SETUP,
    ...formatObjects(withNotes(catalog)),
  ]
  return `${parts.join('\n\n')}\n`
}
