/**
 * Reads the user's choices from the command line, and asks for the missing ones on a terminal.
 */
import { isCancel, select, text } from '@clack/prompts'
import { Command, Option } from 'commander'
import {
  DATABASE_CLIENTS,
  type DatabaseClient,
  IS_PUBLISHED,
  type Template,
  TEMPLATES,
  VERSION,
} from './manifest.ts'
import { findTargetProblem } from './target.ts'
import { UsageError } from './usage-error.ts'

/** The options of the command line. */
export interface Flags {
  readonly folder: string | undefined
  readonly template?: Template
  readonly db?: DatabaseClient
  readonly packages?: string
  readonly install: boolean
  readonly yes?: boolean
}

/** What the user has chosen. */
export interface Choices {
  readonly folder: string
  readonly template: Template
  readonly db: DatabaseClient
}

/** Creates the `create-holdfast` command. */
export function createCommand(): Command {
  const command = new Command('create-holdfast')
    .description('Create a Holdfast project: one application, or a system of services.')
    .argument('[folder]', 'a new or empty folder, whose name becomes the name of the project')
    .addOption(new Option('--template <name>', 'what to create (default: app)').choices(TEMPLATES))
    .addOption(
      new Option('--db <client>', 'how the code queries (default: sql)').choices(DATABASE_CLIENTS),
    )
    .option('--no-install', 'do not run `npm install`')
    .option('-y, --yes', 'do not ask questions, as when there is no terminal')
    .version(VERSION)
    .exitOverride()
  if (!IS_PUBLISHED)
    command.option('--packages <folder>', 'folder with the Holdfast tarballs from `npm run pack`')
  return command
}

/** Parses the arguments. @throws CommanderError after it has printed an error or the help. */
export function parseFlags(args: readonly string[]): Flags {
  const command = createCommand().parse(args, { from: 'user' })
  return { ...command.opts<Omit<Flags, 'folder'>>(), folder: command.args[0] }
}

/**
 * Returns the choices, or `undefined` if the user cancels.
 *
 * @throws UsageError if the folder is missing or cannot be used.
 */
export async function choose(flags: Flags): Promise<Choices | undefined> {
  const canAsk = flags.yes !== true && process.stdin.isTTY && process.stdout.isTTY
  const folder = flags.folder ?? (canAsk ? await askForFolder() : undefined)
  if (folder === undefined) throw new UsageError('Name a folder for the project, such as ../app.')
  if (isCancel(folder)) return undefined
  const problem = findTargetProblem(folder)
  if (problem !== undefined) throw new UsageError(problem)
  const template = flags.template ?? (canAsk ? await askForTemplate() : 'app')
  if (isCancel(template)) return undefined
  const db = flags.db ?? (canAsk ? await askForClient() : 'sql')
  return isCancel(db) ? undefined : { folder, template, db }
}

async function askForFolder(): ReturnType<typeof text> {
  return text({
    message: 'Where should the project be created?',
    placeholder: '../app',
    validate: (folder) => (folder ? findTargetProblem(folder) : 'Enter a folder, such as ../app.'),
  })
}

async function askForTemplate(): ReturnType<typeof select<Template>> {
  return select<Template>({
    message: 'What do you want to create?',
    options: [
      { value: 'app', label: 'One application', hint: 'Express, with a job and a workflow' },
      { value: 'services', label: 'Services', hint: 'two services that call each other' },
    ],
  })
}

async function askForClient(): ReturnType<typeof select<DatabaseClient>> {
  return select<DatabaseClient>({
    message: 'How should your code query the database?',
    options: [
      { value: 'sql', label: 'Plain SQL' },
      { value: 'kysely', label: 'Kysely' },
      { value: 'drizzle', label: 'Drizzle' },
    ],
  })
}
