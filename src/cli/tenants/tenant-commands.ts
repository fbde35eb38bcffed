/**
 * Declares the `holdfast tenants` commands. `tenants.ts` implements them and is loaded on demand.
 */
import type { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, REASON_OPTION } from '../arguments.ts'

/** Adds the subcommands of `holdfast tenants`. */
export function addTenantCommands(parent: Command): void {
  parent
    .command('erase')
    .description("end and erase all of a tenant's work, events and stored responses for good")
    .argument('<tenant>')
    .argument(...FOLDER_ARGUMENT)
    .requiredOption('--yes', 'confirm it, because it cannot be undone')
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
    .action(async (tenant, folder, options) =>
      (await import('./tenants.ts')).runErase(tenant, folder, options),
    )
}
