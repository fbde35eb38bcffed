/**
 * Declares the `holdfast schedules` commands. `schedules.ts` implements them and is loaded on demand.
 */
import type { Command } from 'commander'
import {
  ALLOW_OPTION,
  BY_OPTION,
  FOLDER_ARGUMENT,
  JSON_OPTION,
  REASON_OPTION,
} from '../arguments.ts'

const schedules = () => import('./schedules.ts')

/** Adds the subcommands of `holdfast schedules`. */
export function addScheduleCommands(parent: Command): void {
  parent
    .command('list')
    .description('list schedules and their progress; exit with 1 if one is failing or overdue')
    .argument(...FOLDER_ARGUMENT)
    .option('--job <name>', 'list the schedules that were created at run time for this job')
    .option('--tenant <tenant>', 'with --job: only those of this tenant')
    .option('--after <cursor>', 'with --job: continue after the previous page')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await schedules()).runList(folder, options))
  addChange(parent, 'run', 'enqueue one extra run of a schedule').action(
    async (name, folder, options) => (await schedules()).runTrigger(name, folder, options),
  )
  addChange(parent, 'backfill', 'run the past occurrences of a period that have not run')
    .requiredOption('--from <time>', 'the start of the period, such as 2027-01-01T00:00Z')
    .requiredOption('--to <time>', 'the end of the period, which is included')
    .option(...ALLOW_OPTION)
    .action(async (name, folder, options) => (await schedules()).runBackfill(name, folder, options))
}

function addChange(parent: Command, name: string, description: string): Command {
  return parent
    .command(name)
    .description(description)
    .argument('<name>', "the schedule, such as 'expire' or 'orders@expire'; with --id, the job")
    .argument(...FOLDER_ARGUMENT)
    .option('--id <id>', 'the ID of a schedule that was created at run time')
    .option('--tenant <tenant>', 'with --id: the tenant that has the schedule')
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
}
