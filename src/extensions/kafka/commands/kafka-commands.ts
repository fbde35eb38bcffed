/**
 * Declares the `holdfast kafka` commands. `kafka.ts` implements them and is loaded on demand.
 */
import type { Command } from 'commander'
import { BY_OPTION, FOLDER_ARGUMENT, JSON_OPTION, REASON_OPTION } from '../../../cli/arguments.ts'

const kafka = () => import('./kafka.ts')

/** Adds the subcommands of `holdfast kafka`. */
export function addKafkaCommands(parent: Command): void {
  parent
    .command('status')
    .description('list topics and their lag; exit with 1 if a partition is stopped')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await kafka()).runStatus(folder, options))
  parent
    .command('resume')
    .description("accept a topic's lost messages and added partitions, and continue")
    .argument('<service>', 'the service that uses the topic')
    .argument('<topic>', "the topic's name in Kafka")
    .argument(...FOLDER_ARGUMENT)
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option(...JSON_OPTION)
    .action(async (service, topic, folder, options) =>
      (await kafka()).runResume(service, topic, folder, options),
    )
  parent
    .command('replay')
    .description(
      'run a time range through one subscription again; without --yes, only count its events',
    )
    .argument('<service>', 'the service that subscribes')
    .argument('<event>', 'the event, such as orders.placed')
    .argument(...FOLDER_ARGUMENT)
    .requiredOption('--from <time>', 'the start of the range, such as 2030-01-31T09:00:00Z')
    .requiredOption('--to <time>', 'the end of the range, which it does not include')
    .option(...REASON_OPTION)
    .option(...BY_OPTION)
    .option('--yes', 'apply the change')
    .option(...JSON_OPTION)
    .action(async (service, event, folder, options) =>
      (await import('./replay.ts')).runReplay(service, event, folder, options),
    )
}
