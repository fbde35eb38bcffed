/**
 * Declares the `holdfast workflows` commands. `workflows.ts` and `change-runs.ts` implement them, and are loaded
 * on demand.
 */
import { type Command, Option } from 'commander'
import {
  ALLOW_OPTION,
  BY_OPTION,
  collect,
  FOLDER_ARGUMENT,
  JSON_OPTION,
  REASON_OPTION,
} from '../arguments.ts'
import { parseCount } from '../parse-count.ts'
import { addFilters, addSelection } from '../operations/selection.ts'
import type { RunAction } from './change-runs.ts'

const TENANT_OPTION = ['--tenant <id>', 'the tenant of the run, unless the ID has it'] as const
const UNFINISHED = ['ready', 'running', 'waiting', 'retrying', 'parked', 'compensating']
const REPAIRABLE = [...UNFINISHED, 'failed', 'compensated']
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
    .description('list runs, newest first; exit with 1 if a listed run is parked')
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
    .option('--before <position>', 'print an older page of the steps of a long run')
    .option(...TENANT_OPTION)
    .action(async (name, id, folder, options) =>
      (await workflows()).runShow(name, { id, folder }, options),
    )
  addRepair(addChange(parent, 'retry', [...REPAIRABLE, 'completed'])).description(
    'continue a run that is retrying, parked, failed or compensated, with its failed children',
  )
  addRepair(addChange(parent, 'restart', [...REPAIRABLE, 'completed'])).description(
    'like retry, but only show what would run until you pass --yes, also for one ID',
  )
  addChange(parent, 'cancel', REPAIRABLE).description(
    'compensate a run and its children, unless one has passed a pivot',
  )
  addChange(parent, 'abandon', UNFINISHED).description(
    'end a run and its children for good, without running or undoing any more steps; needs --reason',
  )
  addChange(parent, 'dismiss', ['failed', 'compensated']).description(
    'give up on a run that has failed, which begins its retention; needs --reason',
  )
  parent
    .command('check')
    .description(
      'replay all unfinished runs with this code, without effects; exit with 1 if one does not fit',
    )
    .argument(...FOLDER_ARGUMENT)
    .option(
      '--other <name>',
      'a stored workflow that another program runs on this database',
      collect,
    )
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

function addChange(parent: Command, action: RunAction, statuses: readonly string[]): Command {
  const command = addRunCommand(parent, action, '[id]')
  const subject = action === 'restart' ? 'the restart' : '--all'
  return addSelection(command, statuses, `apply ${subject}, which is otherwise only shown`)
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .action(async (name, _id, _folder, options) =>
      (await import('./change-runs.ts')).runChange(action, name, command.args.slice(1), options),
    )
}

function addRepair(command: Command): Command {
  return command
    .option(
      '--repeat <step>',
      'run this step again although it has an outcome; of its children, only those that have not completed. A name also selects the unsuccessful steps name:1, name:2 and so on',
      collect,
    )
    .option(...ALLOW_OPTION)
    .addOption(
      new Option(
        '--assume <outcome>',
        'record the outcome of a failing step or compensation instead of running it; needs --reason',
      ).choices(['succeeded', 'failed']),
    )
    .option('--step <name>', 'with --assume, the step, if several are failing or with --all')
    .option('--correct <step>', "replace this step's saved result with --result; needs --reason")
    .option(
      '--result <json>',
      'with --assume succeeded or --correct, what the step returns; write a Date as {"~date":"…"}, and a Temporal value as in {"~PlainDate":"…"}',
    )
}
