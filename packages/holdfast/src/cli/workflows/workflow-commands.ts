/**
 * Declares the `holdfast workflows` commands. `workflows.ts` implements them and is loaded on demand.
 */
import { type Command, Option } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, parseCount, REASON_OPTION } from '../arguments.ts'
import { addFilters, addSelection } from '../operations/selection.ts'

const TENANT_OPTION = ['--tenant <id>', 'the tenant of the run, unless the ID has it'] as const
const UNFINISHED = ['stuck', 'running', 'compensating']
const STATUSES = [
  'unfinished',
  ...UNFINISHED,
  'completed',
  'failed',
  'compensated',
  'abandoned',
  'unmatched',
  'all',
]

const workflows = () => import('./workflows.ts')

/** Adds the subcommands of `holdfast workflows`. */
export function addWorkflowCommands(parent: Command): void {
  addFilters(parent.command('list'))
    .description('list runs, newest first; exit with 1 if a listed run is stuck')
    .argument(...FOLDER_ARGUMENT)
    .addOption(
      new Option('--status <status>', "'unmatched' finds events that no run has consumed")
        .choices(STATUSES)
        .default('unfinished'),
    )
    .option('--name <name>', "only this workflow, such as 'checkout' or 'orders:checkout'")
    .option('--limit <count>', 'the most runs to list', parseCount, 100)
    .option('--after <id>', 'continue after this ID; needs --name')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await workflows()).runList(folder, options))
  addRunCommand(parent, 'show', '<id>')
    .description('print the timeline of one run')
    .option(...TENANT_OPTION)
    .action(async (name, id, folder, options) =>
      (await workflows()).runShow(name, { id, folder }, options),
    )
  addSelection(addChange(parent, 'retry', '[id]'), UNFINISHED)
    .description('retry the failing steps or compensations of a run now')
    .addOption(
      new Option(
        '--assume <outcome>',
        "record an outcome instead of retrying; needs --reason. For a step, 'succeeded' continues the run and 'failed' compensates it. For a step that is being compensated, only 'succeeded' is allowed, and it means that the step has been undone",
      ).choices(['succeeded', 'failed']),
    )
    .option(
      '--result <json>',
      'with --assume succeeded, what the step returns; write a Date as {"~date":"…"}',
    )
    .option('--step <name>', 'with --assume, the step, if several are failing')
    .action(async (name, _id, _folder, options, command: Command) =>
      (await workflows()).runRetry(name, command.args.slice(1), options),
    )
  addSelection(addChange(parent, 'cancel', '[id]'), UNFINISHED)
    .description('compensate a run that has not passed its pivot')
    .action(async (name, _id, _folder, options, command: Command) =>
      (await workflows()).runCancel(name, command.args.slice(1), options),
    )
  addChange(parent, 'abandon', '<id>')
    .description('end a run for good, without running or undoing any more steps; needs --reason')
    .option(...TENANT_OPTION)
    .action(async (name, id, folder, options) =>
      (await workflows()).runAbandon(name, { id, folder }, options),
    )
  parent
    .command('check')
    .description(
      'replay all unfinished runs with this code, without effects; exit with 1 if one does not fit',
    )
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await workflows()).runCheck(folder, options))
}

function addRunCommand(parent: Command, name: string, id: '<id>' | '[id]'): Command {
  return parent
    .command(name)
    .argument('<name>', "the workflow, such as 'checkout' or 'orders:checkout'")
    .argument(id, "such as 'o1'. For the tenant acme, add --tenant acme or write '@acme/o1'")
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
}

function addChange(parent: Command, name: string, id: '<id>' | '[id]'): Command {
  return addRunCommand(parent, name, id)
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
}
