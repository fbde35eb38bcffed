/**
 * Declares the `holdfast jobs` commands. `jobs.ts` implements them and is loaded on demand.
 */
import { type Command, Option } from 'commander'
import {
  ALLOW_OPTION,
  BY_OPTION,
  FOLDER_ARGUMENT,
  JSON_OPTION,
  REASON_OPTION,
} from '../arguments.ts'
import { parseCount } from '../parse-count.ts'
import { addFilters, addSelection } from '../operations/selection.ts'

const NAME_ARGUMENT = ['<name>', "the job, such as 'export' or 'orders#export'"] as const
const UNFINISHED = ['scheduled', 'ready', 'running', 'retrying', 'blocked', 'parked']

const jobs = () => import('./jobs.ts')

/** Adds the subcommands of `holdfast jobs`. */
export function addJobCommands(parent: Command): void {
  const statuses = [...UNFINISHED, 'completed', 'failed', 'canceled']
  addFilters(parent.command('list'))
    .description('list jobs, newest first; exit with 1 if a listed job is parked')
    .argument(...FOLDER_ARGUMENT)
    .option('--name <name>', "only this job, such as 'export' or 'orders#export'")
    .addOption(new Option('--status <status>', 'only those with this status').choices(statuses))
    .option('--limit <count>', 'the most jobs to list', parseCount, 100)
    .option('--after <id>', 'continue after this ID')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await jobs()).runList(folder, options))
  parent
    .command('show')
    .description('print one job with its input, checkpoint and result')
    .argument(...NAME_ARGUMENT)
    .argument('<id>')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (name, id, folder, options) => (await jobs()).runShow(name, id, folder, options))
  addChange(parent, 'retry', ['scheduled', 'ready', 'retrying', 'parked', 'failed'])
    .description(
      'run failed, parked or retrying jobs now, from their checkpoints, and end the cooldown of their keys',
    )
    .option(...ALLOW_OPTION)
    .addOption(
      new Option(
        '--assume <outcome>',
        'record the outcome of a job that may have taken effect instead of running it; needs --reason',
      ).choices(['succeeded', 'failed']),
    )
    .option('--result <json>', 'with --assume succeeded, what the job returns')
  addChange(parent, 'cancel', UNFINISHED).description('cancel unfinished jobs for good')
  addChange(parent, 'dismiss', ['failed']).description(
    'give up on failed jobs, which begins their retention; needs --reason',
  )
}

function addChange(
  parent: Command,
  action: 'retry' | 'cancel' | 'dismiss',
  statuses: string[],
): Command {
  return addSelection(parent.command(action), statuses)
    .argument(...NAME_ARGUMENT)
    .argument('[id]')
    .argument(...FOLDER_ARGUMENT)
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
    .action(async (name, _id, _folder, options, command: Command) =>
      (await jobs()).runChange(action, name, command.args.slice(1), options),
    )
}
