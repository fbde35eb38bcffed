/**
 * Declares the `holdfast schedules` commands. `schedules.ts` implements them and is loaded on demand.
 */
import type { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, REASON_OPTION } from '../arguments.ts'

const schedules = () => import('./schedules.ts')

/** Adds the subcommands of `holdfast schedules`. */
export function addScheduleCommands(parent: Command): void {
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
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
    .action(async (name, folder, options) => (await schedules()).runTrigger(name, folder, options))
}
