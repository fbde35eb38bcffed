/**
 * The definitions of the commands. The CLI reference is generated from them.
 *
 * This package has the commands for operating a system. The others come from `holdfast-dev`.
 */
import { readFileSync } from 'node:fs'
import { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION } from './arguments.ts'
import { addDevCommands } from './dev-commands.ts'
import { addProjectionCommands } from './projections/projection-commands.ts'
import { addSagaCommands } from './sagas/saga-commands.ts'
import { addShardCommands } from './shards/commands.ts'

const EDGE_OPTION = ['--edge <name>', "only this edge, such as 'orders>inventory'"] as const
const CODE_OPTION = [
  '--code <code>',
  'only events that failed with this code, such as HF_HANDLER_FAILED',
] as const

/** Creates the `holdfast` command with all of its subcommands. */
export async function createProgram(): Promise<Command> {
  const cli = new Command('holdfast')
    .description('Run, simulate and operate a system of Holdfast services.')
    .version(version())
  await addDevCommands(cli)
  addOperationalCommands(cli)
  for (const each of withSubcommands(cli)) {
    each.exitOverride().showHelpAfterError('See holdfast --help.')
  }
  return cli
}

function addOperationalCommands(cli: Command): void {
  cli
    .command('migrate')
    .description('apply the migrations of every service, and print what was applied')
    .argument(...FOLDER_ARGUMENT)
    .option('--dry-run', 'only print what would be applied')
    .option('--service <name>', 'only the database of this service')
    .option(
      '--baseline <file>',
      'record this and all earlier files as applied, without running them',
    )
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await import('./migrate.ts')).migrateAll(folder, options))
  cli
    .command('doctor')
    .description('check the deployment against its declarations; exit with 1 if a check fails')
    .argument(...FOLDER_ARGUMENT)
    .option('--instances <n>', 'instances of each service, for the connection budget', '1')
    .option('--pooler-max-clients <n>', "the pooler's max_client_conn, for the connection budget")
    .option('--strict', 'also exit with 1 if a result is unknown')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await doctor()).runDoctor(folder, options))
  cli
    .command('restored')
    .description('repair databases after a restore; without --yes, only print their status')
    .argument(...FOLDER_ARGUMENT)
    .option('--service <name>', 'only the database of this service')
    .option('--skip-ids <count>', "advance each of the application's sequences by this many values")
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await import('./restored.ts')).runRestored(folder, options))
  addSagaCommands(cli.command('sagas').description('inspect, retry, cancel and pause sagas'))
  addShardCommands(cli.command('shards').description('find hot shards, and move buckets'))
  addScheduleCommands(cli.command('schedules').description('inspect and run cron schedules'))
  addProjectionCommands(
    cli.command('projections').description('inspect, retry and rebuild projections'),
  )
  addReconcileCommands(cli.command('reconcile').description('inspect drift and run comparisons'))
  addDeadLetterCommands(
    cli.command('dead-letters').description('inspect, redrive and skip dead-lettered events'),
  )
}

const doctor = () => import('./doctor/doctor.ts')

const schedules = () => import('./schedules.ts')

function addScheduleCommands(parent: Command): void {
  parent
    .command('list')
    .description('list schedules and their progress; exit with 1 if one is failing or overdue')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await schedules()).runList(folder, options))
  parent
    .command('run')
    .description('make a schedule run once now, on a running instance')
    .argument('<name>', "the schedule, such as 'expire' or 'orders@expire'")
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (name, folder, options) => (await schedules()).runTrigger(name, folder, options))
}

const reconcile = () => import('./reconcile.ts')

function addReconcileCommands(parent: Command): void {
  const name = ['<name>', "the reconciliation, such as 'sales' or 'ledger.sales'"] as const
  parent
    .command('list')
    .description('list reconciliations; exit with 1 if one has stopped, failed or left drift')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await reconcile()).runList(folder, options))
  parent
    .command('show')
    .description('print the differences that the latest comparison found')
    .argument(...name)
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (given, folder, options) => (await reconcile()).runShow(given, folder, options))
  parent
    .command('run')
    .description('make a running instance compare now')
    .argument(...name)
    .argument(...FOLDER_ARGUMENT)
    .option('--dry-run', 'call no repair in this comparison')
    .option('--max-drift <records>', 'the most drift to repair in this comparison')
    .option('--retry', 'call refused and ineffective repairs again')
    .option(...JSON_OPTION)
    .action(async (given, folder, options) =>
      (await reconcile()).runRequest(given, folder, options),
    )
}

const deadLetters = () => import('./dead-letters.ts')

function addDeadLetterCommands(parent: Command): void {
  parent
    .command('list')
    .description('list dead letters and failing events by cause; exit with 1 if there are any')
    .argument(...FOLDER_ARGUMENT)
    .option(...EDGE_OPTION)
    .option(...CODE_OPTION)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await deadLetters()).runList(folder, options))
  parent
    .command('show')
    .description('print one dead letter with its payload')
    .argument('<id>')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (id, folder, options) => (await deadLetters()).runShow(id, folder, options))
  parent
    .command('redrive')
    .description('deliver dead letters again, in order; without --yes, only list them')
    .argument(...FOLDER_ARGUMENT)
    .option(...EDGE_OPTION)
    .option(...CODE_OPTION)
    .option('--id <id>', 'only the dead letter with this ID')
    .option('--reason <text>', 'why delivery can succeed now; recorded in the history')
    .option(...BY_OPTION)
    .option(
      '--force-expired',
      'also redrive events older than 7 days; first verify that they had no effect',
    )
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await deadLetters()).runRedrive(folder, options))
  parent
    .command('skip')
    .description('permanently discard a dead letter; without --yes, change nothing')
    .argument('<id>')
    .argument(...FOLDER_ARGUMENT)
    .requiredOption('--reason <text>', 'why the event is not needed; recorded in the history')
    .option(...BY_OPTION)
    .option(...EDGE_OPTION)
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (id, folder, options) => (await deadLetters()).runSkip(id, folder, options))
  parent
    .command('purge')
    .description(
      'retire the subscriptions on an edge that the system no longer declares, and discard their waiting events; without --yes, change nothing',
    )
    .argument('<edge>', "the edge as shown by `dead-letters list`, such as 'orders>inventory'")
    .argument(...FOLDER_ARGUMENT)
    .requiredOption('--reason <text>', 'why the events are not needed; recorded in the history')
    .option(...BY_OPTION)
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (edge, folder, options) => (await deadLetters()).runPurge(edge, folder, options))
  parent
    .command('history')
    .description('list past redrives and skips, with their author and reason')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await deadLetters()).runHistory(folder, options))
}

/** Returns a command and all commands below it. */
export function withSubcommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap((each) => withSubcommands(each))]
}

function version(): string {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8')
  const { version: text }: { readonly version: string } = JSON.parse(manifest)
  return text
}
