/**
 * Declares the `holdfast overrides` commands. `overrides.ts` implements them and is loaded on demand.
 */
import type { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, REASON_OPTION } from '../arguments.ts'

const overrides = () => import('./overrides.ts')

/** Adds the subcommands of `holdfast overrides`. */
export function addOverrideCommands(parent: Command): void {
  parent
    .command('list')
    .description('list the overrides in force')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await overrides()).runList(folder, options))
  parent
    .command('targets')
    .description('list what can be overridden, with the declared limits')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await overrides()).runTargets(folder, options))
  addChange(parent, 'set')
    .description('pause or limit a target on all instances')
    .option(
      '--for <duration>',
      'the time until it expires, at most 24h; optional only to pause a job, a schedule or a workflow',
    )
    .requiredOption(...REASON_OPTION)
    .option('--pause', 'start nothing; for calls, force the circuit breaker open')
    .option('--concurrency <n>', 'the most at a time, on each instance')
    .option('--rate <n>', 'the most per second, on each instance')
    .option('--attempts <n>', 'the most attempts of a call')
    .option('--deadline <duration>', 'the deadline of a call, such as 500ms')
    .option('--yes', 'set it even if commands without an idempotency key may be repeated')
    .action(async (target, folder, options) =>
      (await overrides()).runChange('set', target, folder, options),
    )
  addChange(parent, 'clear')
    .description('end the temporary overrides of a target, or else its lasting one')
    .option(
      '--only <part>',
      "'pause', 'limits' or one limit, such as 'rate'; required if the target has a pause and limits",
    )
    .option(...REASON_OPTION)
    .action(async (target, folder, options) =>
      (await overrides()).runChange('clear', target, folder, options),
    )
}

function addChange(parent: Command, name: string): Command {
  return parent
    .command(name)
    .argument(
      '<target>',
      "the name of a job, a workflow or a schedule, or a target in quotes, such as 'orders>payments'; see `holdfast overrides targets`",
    )
    .argument(...FOLDER_ARGUMENT)
    .option(
      '--tenant <tenant>',
      'only for this tenant, or for the user with this ID who has no tenant',
    )
    .option(
      '--caller <caller>',
      "only requests from this service, client or IP address, or 'public'",
    )
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
}
