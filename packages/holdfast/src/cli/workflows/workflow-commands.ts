/**
 * Declares the `holdfast workflows` commands. `workflows.ts` implements them and is loaded on demand.
 */
import { type Command, Option } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, parseCount, REASON_OPTION } from '../arguments.ts'
import { addFilters, addSelection } from '../operations/selection.ts'

const NAME_ARGUMENT = ['<name>', "the workflow, such as 'checkout' or 'orders:checkout'"] as const

const STATUSES = [
  'unfinished',
  'stuck',
  'paused',
  'unmatched',
  'running',
  'compensating',
  'completed',
  'compensated',
  'abandoned',
  'all',
] as const

const UNFINISHED = ['stuck', 'paused', 'running', 'compensating']

const workflows = () => import('./workflows.ts')

/** Adds the subcommands of `holdfast workflows`. */
export function addWorkflowCommands(parent: Command): void {
  addFilters(parent.command('list'))
    .description('list workflows; exit with 1 if a listed workflow is stuck')
    .argument(...FOLDER_ARGUMENT)
    .addOption(
      new Option('--status <status>', "'unmatched' finds events that no workflow has consumed")
        .choices(STATUSES)
        .default('unfinished'),
    )
    .option('--name <name>', "only this workflow, such as 'checkout' or 'orders:checkout'")
    .option(
      '--key <key>',
      'only workflows with this concurrency key, which by default is the tenant',
    )
    .option('--limit <count>', 'the most workflows to list for each service', parseCount, 100)
    .option('--after <id>', 'continue after this ID; needs --name')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await workflows()).runList(folder, options))
  parent
    .command('show')
    .description('print the steps, state and history of one workflow')
    .argument(...NAME_ARGUMENT)
    .argument('<id>', "such as 'o1', or '@acme/o1' for the tenant acme")
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (name, id, folder, options) =>
      (await workflows()).runShow(name, id, folder, options),
    )
  addSelection(addChange(parent, 'retry', '[id]'), UNFINISHED)
    .description('retry the failing steps or compensations of a workflow now')
    .addOption(
      new Option(
        '--assume <outcome>',
        "record an outcome instead of retrying; needs --reason. For a step, 'succeeded' continues the workflow and 'failed' compensates it. For a step that is being compensated, only 'succeeded' is allowed, and it means that the step has been undone",
      ).choices(['succeeded', 'failed']),
    )
    .action(async (name, _id, _folder, options, command: Command) =>
      (await workflows()).runRetry(name, command.args.slice(1), options),
    )
  addSelection(addChange(parent, 'cancel', '[id]'), UNFINISHED)
    .description('compensate a workflow that has not passed its pivot')
    .action(async (name, _id, _folder, options, command: Command) =>
      (await workflows()).runCancel(name, command.args.slice(1), options),
    )
  addChange(parent, 'abandon', '<id>')
    .description(
      'end a workflow for good, without running or undoing any more steps; needs --reason',
    )
    .action(async (name, id, folder, options) =>
      (await workflows()).runAbandon(name, id, folder, options),
    )
  addPauseCommands(parent)
}

function addPauseCommands(parent: Command): void {
  addChange(parent, 'pause', '[id]')
    .description('start no more steps of one workflow, or of all workflows with a name')
    .option('--all', 'all workflows with this name, including new ones; omit the ID')
    .action(async (name, _id, _folder, options, command: Command) =>
      (await workflows()).runSetPaused(true, name, command.args.slice(1), options),
    )
  addChange(parent, 'resume', '[id]')
    .description('continue one paused workflow, or all workflows with a name')
    .option('--all', 'all workflows with this name; omit the ID')
    .option(
      '--concurrency <count>',
      'with --all, execute at most this many at once until the next resume',
      parseCount,
    )
    .action(async (name, _id, _folder, options, command: Command) =>
      (await workflows()).runSetPaused(false, name, command.args.slice(1), options),
    )
}

function addChange(parent: Command, name: string, id: '<id>' | '[id]'): Command {
  return parent
    .command(name)
    .argument(...NAME_ARGUMENT)
    .argument(id)
    .argument(...FOLDER_ARGUMENT)
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
}
