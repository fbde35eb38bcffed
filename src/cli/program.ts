/**
 * The definitions of the commands. The CLI reference is generated from them.
 *
 * This package has the commands for operating a system. The others come from `holdfast-dev`.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Command, CommanderError } from 'commander'
import { FOLDER_ARGUMENT, JSON_OPTION } from './arguments.ts'
import { addDeadLetterCommands } from './dead-letters/dead-letter-commands.ts'
import { addDevCommands } from './dev-commands.ts'
import { addProjectionCommands } from '../extensions/event-sourcing/commands/projection-commands.ts'
import { addReconcileCommands } from '../extensions/reconciliation/commands/reconcile-commands.ts'
import { addJobCommands } from './jobs/job-commands.ts'
import { addWorkflowCommands } from './workflows/workflow-commands.ts'
import { addKafkaCommands } from '../extensions/kafka/commands/kafka-commands.ts'
import { addScheduleCommands } from './schedules/schedule-commands.ts'
import { addShardCommands } from '../extensions/sharding/commands/commands.ts'
import { addOverrideCommands } from './overrides/override-commands.ts'
import { addTenantCommands } from './tenants/tenant-commands.ts'
import { reportFailure } from './output.ts'
import { formatOverview } from './overview.ts'

/** Runs the command that `args` name. If it fails, prints why and sets the exit code. */
export async function runProgram(args: readonly string[]): Promise<void> {
  try {
    await (await createProgram()).parseAsync(args, { from: 'user' })
  } catch (error) {
    // Commander prints its own errors. It also throws after printing help, which is not an error.
    if (!(error instanceof CommanderError)) reportFailure(error, args.includes('--json'))
    else if (error.exitCode !== 0) process.exitCode = 2
  }
}

/** Creates the `holdfast` command with all of its subcommands. */
export async function createProgram(): Promise<Command> {
  const cli = new Command('holdfast').version(version())

  await addDevCommands(cli)
  addOperationalCommands(cli)
  for (const each of withSubcommands(cli)) {
    each.exitOverride().showHelpAfterError('See holdfast --help.')
    rejectRepeatedOptions(each)
  }
  // A subcommand inherits the settings that exist when it is created, so this comes last.
  return cli.configureHelp({ formatHelp: formatOverview })
}

/**
 * Commander keeps only the last value of an option, unless its parser takes the earlier one too. That
 * is right for a count, so that `npm run ci -- --seeds 3` can override the one in the script.
 */
function rejectRepeatedOptions(command: Command): void {
  for (const option of command.options) {
    if (
      !option.required ||
      option.variadic ||
      option.flags.endsWith('<count>') ||
      (option.parseArg?.length === 2 && option.argChoices === undefined)
    )
      continue
    let count = 0
    command.on(`option:${option.name()}`, () => {
      if ((count += 1) > 1) command.error(`error: option '${option.flags}' can be given only once`)
    })
  }
}

function addOperationalCommands(cli: Command): void {
  cli.commandsGroup('operate')
  cli
    .command('migrate')
    .summary('apply the pending migrations')
    .description('apply the pending migrations of every database, and print what was applied')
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
    .summary('check a deployment against its declarations')
    .description('check the deployment against its declarations; exit with 1 if a check fails')
    .argument(...FOLDER_ARGUMENT)
    .option('--instances <n>', 'instances of each service, for the connection budget', '1')
    .option('--pooler-max-clients <n>', "the pooler's max_client_conn, for the connection budget")
    .option('--strict', 'also exit with 1 if a result is unknown')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await doctor()).runDoctor(folder, options))
  cli
    .command('restored')
    .description('repair restored or copied databases; without --yes, only print their status')
    .argument(...FOLDER_ARGUMENT)
    .option('--service <name>', 'only the database of this service')
    .option('--skip-ids <count>', "advance each of the application's sequences by this many values")
    .option('--release', 'run the work that the database was copied with')
    .option('--discard', 'cancel or delete the work that the database was copied with')
    .option('--hold', 'hold all unfinished work, in a physical copy that Holdfast cannot recognize')
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await import('./restored.ts')).runRestored(folder, options))
  addOverrideCommands(addEveryday(cli, 'overrides', 'pause or throttle work during an incident'))
  addJobCommands(addEveryday(cli, 'jobs', 'inspect, retry and cancel jobs'))
  addWorkflowCommands(
    addEveryday(cli, 'workflows', 'inspect, retry and cancel the runs of workflows'),
  )
  addTenantCommands(cli.command('tenants').description('erase a tenant'))
  addShardCommands(cli.command('shards').description('find hot shards, and move buckets'))
  addScheduleCommands(
    cli.command('schedules').description('inspect, run and backfill cron schedules'),
  )
  addProjectionCommands(
    cli.command('projections').description('inspect, retry and rebuild projections'),
  )
  addReconcileCommands(cli.command('reconcile').description('inspect drift and run comparisons'))
  addKafkaCommands(cli.command('kafka').description('inspect, resume and replay Kafka topics'))
  addDeadLetterCommands(
    addEveryday(cli, 'dead-letters', 'inspect, redrive and skip dead-lettered events'),
  )
}

function addEveryday(cli: Command, name: string, text: string): Command {
  return cli.command(name).summary(text).description(text)
}

const doctor = () => import('./doctor/doctor.ts')

/** Returns a command and all commands below it. */
export function withSubcommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap((each) => withSubcommands(each))]
}

function version(): string {
  const manifest = readFileSync(join(import.meta.filename, '../../../package.json'), 'utf8')
  const { version: text }: { readonly version: string } = JSON.parse(manifest)
  return text
}
