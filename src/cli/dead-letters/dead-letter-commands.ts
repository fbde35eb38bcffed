/**
 * Declares the `holdfast dead-letters` commands. `dead-letters.ts` implements them and is loaded on demand.
 */
import type { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION } from '../arguments.ts'

const SUBSCRIPTION_OPTION = [
  '--subscription <name>',
  "only this subscription, such as 'orders>inventory'",
] as const
const CODE_OPTION = [
  '--code <code>',
  'only events that failed with this code, such as HF_HANDLER_FAILED',
] as const
const TENANT_OPTION = [
  '--tenant <id>',
  'only the events of this tenant, or of this user if it has no tenant',
] as const

const deadLetters = () => import('./dead-letters.ts')

/** Adds the subcommands of `holdfast dead-letters`. */
export function addDeadLetterCommands(parent: Command): void {
  parent
    .command('list')
    .description('list dead letters and retrying events by cause; exit with 1 if there are any')
    .argument(...FOLDER_ARGUMENT)
    .option(...SUBSCRIPTION_OPTION)
    .option(...CODE_OPTION)
    .option(...TENANT_OPTION)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await deadLetters()).runList(folder, options))
  parent
    .command('show')
    .description('print one dead letter or retrying event with its payload')
    .argument('<id>')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (id, folder, options) => (await deadLetters()).runShow(id, folder, options))
  addChangeCommands(parent)
  parent
    .command('history')
    .description('list past redrives and skips, with their author and reason')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await deadLetters()).runHistory(folder, options))
}

function addChangeCommands(parent: Command): void {
  parent
    .command('redrive')
    .description(
      'retry dead letters and retrying events now, in order; without --yes, only list them',
    )
    .argument(...FOLDER_ARGUMENT)
    .option(...SUBSCRIPTION_OPTION)
    .option(...CODE_OPTION)
    .option(...TENANT_OPTION)
    .option('--id <id>', 'only the event with this ID')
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
    .description(
      'permanently discard a dead letter or retrying event; without --yes, change nothing',
    )
    .argument('[id]')
    .argument(...FOLDER_ARGUMENT)
    .requiredOption('--reason <text>', 'why the event is not needed; recorded in the history')
    .option(...BY_OPTION)
    .option(
      '--all',
      'the oldest 1,000 dead letters of each database that match; needs --subscription, and no ID',
    )
    .option(...SUBSCRIPTION_OPTION)
    .option(...CODE_OPTION)
    .option(...TENANT_OPTION)
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (_id, _folder, options, command: Command) =>
      (await deadLetters()).runSkip(command.args, options),
    )
  parent
    .command('purge')
    .description(
      'retire a subscription that the code no longer declares, and discard its waiting events; without --yes, change nothing',
    )
    .argument(
      '<subscription>',
      "its name as shown by `dead-letters list`, such as 'orders>inventory'",
    )
    .argument(...FOLDER_ARGUMENT)
    .requiredOption('--reason <text>', 'why the events are not needed; recorded in the history')
    .option(...BY_OPTION)
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (edge, folder, options) => (await deadLetters()).runPurge(edge, folder, options))
}
