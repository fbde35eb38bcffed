/**
 * Declares the `holdfast reconcile` commands. `reconcile.ts` implements them and is loaded on demand.
 */
import type { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, REASON_OPTION } from '../../../cli/arguments.ts'

const reconcile = () => import('./reconcile.ts')

/** Adds the subcommands of `holdfast reconcile`. */
export function addReconcileCommands(parent: Command): void {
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
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
    .action(async (given, folder, options) =>
      (await reconcile()).runRequest(given, folder, options),
    )
}
