/**
 * Declares the `holdfast projections` commands. Their code is loaded when one of them runs.
 */
import type { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, REASON_OPTION } from '../../../cli/arguments.ts'

const projections = () => import('./projections.ts')

const NAME_ARGUMENT = ['<name>', "the projection, such as 'balances' or 'balances@2'"] as const
const SERVICE_OPTION = ['--service <name>', 'only this service'] as const
const YES_OPTION = ['--yes', 'make the change'] as const

/** Adds the subcommands to `parent`. */
export function addProjectionCommands(parent: Command): void {
  parent
    .command('status')
    .description('list projections with their progress and lag; exit with 1 if one is failing')
    .argument(...FOLDER_ARGUMENT)
    .option(...SERVICE_OPTION)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await projections()).runStatus(folder, options))
  const addChange = (name: string, description: string) =>
    parent
      .command(name)
      .description(description)
      .argument(...NAME_ARGUMENT)
      .argument(...FOLDER_ARGUMENT)
      .option(...SERVICE_OPTION)
      .option(...REASON_OPTION)
      .option(...BY_OPTION)
      .option(...JSON_OPTION)
  addChange('retry', 'retry the event at which a projection has stopped').action(
    async (name, folder, options) => (await projections()).runRetry(name, folder, options),
  )
  addChange('rebuild', "delete a version's rows and apply all events again; needs --yes")
    .option(...YES_OPTION)
    .action(async (name, folder, options) =>
      (await projections()).runRebuild(name, folder, options),
    )
  addChange('forget', 'delete the rows and the checkpoint of an undeclared version; needs --yes')
    .option(...YES_OPTION)
    .action(async (name, folder, options) => (await projections()).runForget(name, folder, options))
}
