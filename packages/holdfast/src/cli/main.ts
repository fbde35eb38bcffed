/**
 * `holdfast`: one command line over all of it.
 *
 * Exit codes: 0 the answer is good, 1 it is bad (a violation, a dead letter that stayed), 2 the
 * command line was wrong, 3 the environment is (no database, a taken port), 130 a hunt was interrupted.
 * `--json` prints one object, or one a line for commands that run on. Nothing here prints a stack trace
 * for a mistake.
 *
 * This package has the commands for operating a system. The others come from `holdfast-dev`.
 */
import { readFileSync } from 'node:fs'
import { Command, CommanderError } from 'commander'
import { print, reportFailure } from './output.ts'
import { FOLDER, WITH_JSON } from './arguments.ts'
import { addDevCommands } from './dev-commands.ts'

const ONE_EDGE = ['--edge <name>', "only this edge, such as 'orders>inventory'"] as const
const ONE_CODE = ['--code <code>', 'only what failed with it, such as HF_HANDLER_FAILED'] as const
const DECIDED_BY = ['--by <name>', 'who decides; your user name if absent'] as const

async function program(): Promise<Command> {
  const cli = new Command('holdfast')
    .description('Every arrow between your services, declared, enforced and broken on purpose.')
    .version(version())
  await addDevCommands(cli)
  running(cli)
  for (const each of withSubcommands(cli)) {
    each.exitOverride().showHelpAfterError('See holdfast --help.')
  }
  return cli
}

function running(cli: Command): void {
  cli
    .command('migrate')
    .description('apply the migrations of every service, and print what was applied')
    .argument(...FOLDER)
    .option('--dry-run', 'only print what would be applied')
    .option(...WITH_JSON)
    .action(async (folder, options) => (await import('./migrate.ts')).migrateAll(folder, options))
  deadLetters(cli.command('dead').description('events that were given up'))
}

function deadLetters(dead: Command): void {
  dead
    .command('list')
    .description('print what was given up and what keeps failing, by causes; exit with 1 if any')
    .argument(...FOLDER)
    .option(...ONE_EDGE)
    .option(...ONE_CODE)
    .option(...WITH_JSON)
    .action(async (folder, options) =>
      (await import('./dead-letters.ts')).deadList(folder, options),
    )
  dead
    .command('show')
    .description('print one dead letter with its payload')
    .argument('<id>')
    .argument(...FOLDER)
    .option(...WITH_JSON)
    .action(async (id, folder, options) =>
      (await import('./dead-letters.ts')).deadShow(id, folder, options),
    )
  dead
    .command('redrive')
    .description(
      'let dead letters be delivered again, in their order; without --yes, only say which',
    )
    .argument(...FOLDER)
    .option(...ONE_EDGE)
    .option(...ONE_CODE)
    .option('--id <id>', 'only this one')
    .option('--reason <words>', 'why they may succeed now; kept with your name')
    .option(...DECIDED_BY)
    .option('--unconsumed', 'you made sure that they had no effect: even what is over 7 days old')
    .option('--yes', 'do it')
    .option(...WITH_JSON)
    .action(async (folder, options) =>
      (await import('./dead-letters.ts')).deadRedrive(folder, options),
    )
  dead
    .command('skip')
    .description('go on without a dead letter; without --yes, only say what that would do')
    .argument('<id>')
    .argument(...FOLDER)
    .requiredOption('--reason <words>', 'why its effect is not needed; kept with your name')
    .option(...DECIDED_BY)
    .option(...ONE_EDGE)
    .option('--yes', 'do it')
    .option(...WITH_JSON)
    .action(async (id, folder, options) =>
      (await import('./dead-letters.ts')).deadSkip(id, folder, options),
    )
  dead
    .command('skip-edge')
    .description(
      'retire the subscriptions on an edge that the system no longer declares, and discard their waiting events; without --yes, change nothing',
    )
    .argument('<edge>', "as `dead list` names it, such as 'orders>inventory'")
    .argument(...FOLDER)
    .requiredOption('--reason <words>', 'why nobody needs them; kept with your name')
    .option(...DECIDED_BY)
    .option('--yes', 'do it')
    .option(...WITH_JSON)
    .action(async (edge, folder, options) =>
      (await import('./dead-letters.ts')).deadSkipEdge(edge, folder, options),
    )
  dead
    .command('decisions')
    .description('print what was redriven and skipped, by whom and why')
    .argument(...FOLDER)
    .option(...WITH_JSON)
    .action(async (folder, options) =>
      (await import('./dead-letters.ts')).deadDecided(folder, options),
    )
}

function withSubcommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap((each) => withSubcommands(each))]
}

function version(): string {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8')
  const { version: text }: { readonly version: string } = JSON.parse(manifest)
  return text
}

// A reader that went away (`holdfast dev | head`) ends the output, not the work; and so does a full disk, but
// then somebody goes on with half a file. It is said once: each later line fails, too.
process.stdout.once('error', lost).on('error', () => undefined)
process.stderr.on('error', () => undefined)

try {
  await (await program()).parseAsync(process.argv)
} catch (error) {
  if (error instanceof CommanderError) usage(error)
  else reportFailure(error, process.argv.includes('--json'))
}

function lost({ code, message }: NodeJS.ErrnoException): void {
  if (code === 'EPIPE') return
  process.exitCode = 3
  print(`what was printed is not complete: ${message}`, process.stderr)
}

/** Commander has said what was wrong; what is left is to end badly, unless help was asked for. */
function usage(error: CommanderError): void {
  if (error.exitCode !== 0) process.exitCode = 2
}
