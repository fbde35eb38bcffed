/**
 * Reads the user's choices from the command line, and asks for the missing ones on a terminal.
 */
import { isCancel, select, text } from '@clack/prompts'
import { Command, Option } from 'commander'
import { DATABASE_CLIENTS, type DatabaseClient, VERSION } from './manifest.ts'
import { findTargetProblem } from './target.ts'
import { UsageError } from './usage-error.ts'

/** The options of the command line. */
export interface Flags {
  readonly folder: string | undefined
  readonly db?: DatabaseClient
  readonly packages?: string
  readonly install: boolean
  readonly yes?: boolean
}

/** Creates the `create-holdfast` command. */
export function createCommand(): Command {
  return new Command('create-holdfast')
    .description('Create a Holdfast project with two services, a workflow, tests and a simulation.')
    .argument('[folder]', 'a new or empty folder, whose name becomes the name of the project')
    .addOption(
      new Option('--db <client>', 'how handlers query (default: sql)').choices(DATABASE_CLIENTS),
    )
    .option('--packages <folder>', 'folder with the Holdfast tarballs from `npm run pack`')
    .option('--no-install', 'do not run `npm install`')
    .option('-y, --yes', 'do not ask questions, as when there is no terminal')
    .version(VERSION)
    .exitOverride()
}

/** Parses the arguments. @throws CommanderError after it has printed an error or the help. */
export function parseFlags(args: readonly string[]): Flags {
  const command = createCommand().parse(args, { from: 'user' })
  return { ...command.opts<Omit<Flags, 'folder'>>(), folder: command.args[0] }
}

/**
 * Returns the folder and the database client, or `undefined` if the user cancels.
 *
 * @throws UsageError if the folder is missing or cannot be used.
 */
export async function choose(
  flags: Flags,
): Promise<{ readonly folder: string; readonly db: DatabaseClient } | undefined> {
  const canAsk = flags.yes !== true && process.stdin.isTTY && process.stdout.isTTY
  const folder = flags.folder ?? (canAsk ? await askForFolder() : undefined)
  if (folder === undefined) throw new UsageError('Name a folder for the project, such as ../shop.')
  if (isCancel(folder)) return undefined
  const problem = findTargetProblem(folder)
  if (problem !== undefined) throw new UsageError(problem)
  const db = flags.db ?? (canAsk ? await askForClient() : 'sql')
  return isCancel(db) ? undefined : { folder, db }
}

async function askForFolder(): ReturnType<typeof text> {
  return text({
    message: 'Where should the project be created?',
    placeholder: '../shop',
    validate: (folder) => (folder ? findTargetProblem(folder) : 'Enter a folder, such as ../shop.'),
  })
}

async function askForClient(): ReturnType<typeof select<DatabaseClient>> {
  return select<DatabaseClient>({
    message: 'How should handlers query the database?',
    options: [
      { value: 'sql', label: 'Plain SQL' },
      { value: 'kysely', label: 'Kysely' },
      { value: 'drizzle', label: 'Drizzle', hint: 'with migrations from drizzle-kit' },
    ],
  })
}
